//! `syncctl ledger` and `syncctl log`.

mod check_proof;
mod event;
mod export;
mod file;
mod log;
mod prove;
mod show;
mod verify;

use crate::args::LedgerCommand;
use crate::output::Stop;
use crate::{Session, within};

pub(crate) async fn run(session: &mut Session<'_>, command: LedgerCommand) -> Result<(), Stop> {
    match command {
        LedgerCommand::Log(args) if args.follow => {
            let timeout = session.global.timeout;
            within(timeout, log::follow(session, args.limit, args.all)).await
        }
        LedgerCommand::Log(args) => log::list(session, args).await,
        LedgerCommand::Show { event, genesis: _ } => show::run(session, event).await,
        LedgerCommand::Verify { fast, full: _ } => verify::run(session, fast).await,
        LedgerCommand::Prove {
            what,
            event,
            item,
            output,
            force,
        } => {
            let wanted = prove::ProofSubject { what, event, item };
            prove::run(session, wanted, &output, force).await
        }
        LedgerCommand::CheckProof { file, genesis } => check_proof::run(session, &file, &genesis),
        LedgerCommand::Export {
            bundle,
            output,
            force,
            jsonl: _,
        } => export::run(session, bundle, output.as_deref(), force).await,
    }
}
