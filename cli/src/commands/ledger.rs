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
use crate::client::{Daemon, within};
use crate::exit::Stop;
use crate::ui::Ui;

pub(crate) async fn run(daemon: &Daemon, ui: &mut Ui<'_>, command: LedgerCommand) -> Result<(), Stop> {
    match command {
        LedgerCommand::Log(args) if args.follow => {
            let timeout = daemon.global.timeout;
            within(timeout, log::follow(daemon, ui, args.limit, args.all)).await
        }
        LedgerCommand::Log(args) => log::list(daemon, ui, args).await,
        LedgerCommand::Show { event, genesis: _ } => show::run(daemon, ui, event).await,
        LedgerCommand::Verify { fast, full: _ } => verify::run(daemon, ui, fast).await,
        LedgerCommand::Prove {
            what,
            event,
            item,
            output,
            force,
        } => {
            let wanted = prove::ProofSubject { what, event, item };
            prove::run(daemon, ui, wanted, &output, force).await
        }
        LedgerCommand::CheckProof { file, genesis } => check_proof::run(daemon, ui, &file, &genesis),
        LedgerCommand::Export {
            bundle,
            output,
            force,
            jsonl: _,
        } => export::run(daemon, ui, bundle, output.as_deref(), force).await,
    }
}
