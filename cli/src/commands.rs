//! One module per noun, which dispatches its own subcommands. Commands never use each other.

mod approve;
mod cat;
mod choose;
mod confirm_deletes;
mod conflict;
mod device;
mod doctor;
mod fetch;
mod folder;
mod history;
mod ignore;
mod invite;
mod join;
mod journal;
mod leave;
mod ledger;
mod leftovers;
mod limit;
mod locks;
mod ls;
mod manual;
mod member;
mod mount;
mod open;
mod overriding;
mod pause;
mod peers;
mod policy;
mod progress;
mod purge;
mod quarantine;
mod recovery;
mod rescan;
mod restore;
mod rewind;
mod samba;
mod scrub;
mod status;
mod vault;
mod version;
mod versions;
mod voters;
mod wait;
mod watch;
mod web;
mod why;

use crate::args::{Command, LedgerCommand};
use crate::client::{Daemon, within};
use crate::exit::Stop;
use crate::ui::Ui;
use crate::workflows::all_folders;

pub(crate) async fn dispatch(daemon: &Daemon, ui: &mut Ui<'_>, command: Option<Command>) -> Result<(), Stop> {
    let Some(command) = command else {
        return status::overview::run(daemon, ui).await;
    };
    match command {
        Command::Status => status::run(daemon, ui).await,
        Command::Doctor { scope } => all_folders::run(daemon, ui, scope, doctor::run).await,
        Command::Folder { command } => folder::run(daemon, ui, command).await,
        Command::Open { path, print } => open::run(daemon, ui, path, print).await,
        Command::Web { command } => web::run(daemon, ui, command).await,
        Command::Peers { all, command } => peers::run(daemon, ui, all, command).await,
        Command::Limit(args) => limit::run(daemon, ui, args).await,
        Command::Progress { follow } => progress::run(daemon, ui, follow).await,
        Command::Watch => within(daemon.global.timeout, watch::run(daemon, ui)).await,
        Command::Wait(args) => wait::run(daemon, ui, args).await,
        Command::Invite { command } => invite::run(daemon, ui, command).await,
        Command::Member { command } => member::run(daemon, ui, command).await,
        Command::Recovery { command } => recovery::run(daemon, ui, command).await,
        Command::Join(args) => join::run(daemon, ui, args).await,
        Command::Approve(args) => approve::run(daemon, ui, args).await,
        Command::Device { command } => device::run(daemon, ui, command).await,
        Command::Rescan { path } => rescan::run(daemon, ui, path).await,
        Command::Scrub(args) => scrub::run(daemon, ui, args).await,
        Command::History { path, skip, limit } => history::run(daemon, ui, path, skip, limit).await,
        Command::Ledger { command } => ledger::run(daemon, ui, command).await,
        Command::Log(args) => ledger::run(daemon, ui, LedgerCommand::Log(args)).await,
        Command::Undo(args) => rewind::undo(daemon, ui, args).await,
        Command::Rewind(args) => rewind::rewind(daemon, ui, args).await,
        Command::Restore(args) => restore::run(daemon, ui, args).await,
        Command::Mount { directory } => mount::run(daemon, ui, &directory).await,
        Command::Cat(args) => cat::run(daemon, ui, args).await,
        Command::Conflict { command } => conflict::run(daemon, ui, command).await,
        Command::Versions { command } => versions::run(daemon, ui, command).await,
        Command::Vault { command } => Box::pin(vault::run(daemon, ui, command)).await,
        Command::Purge(args) => purge::run(daemon, ui, args).await,
        Command::Quarantine { command } => quarantine::run(daemon, ui, command).await,
        Command::Journal => journal::run(daemon, ui).await,
        Command::Lock(args) => locks::lock(daemon, ui, args).await,
        Command::Unlock(args) => locks::unlock(daemon, ui, args).await,
        Command::Edit(args) => locks::edit::run(daemon, ui, args).await,
        Command::Samba { command } => samba::run(daemon, ui, command).await,
        Command::Locks { mine, theirs } => locks::list(daemon, ui, (mine || theirs).then_some(mine)).await,
        Command::Ls(args) => ls::run(daemon, ui, args).await,
        Command::Exclude { paths } => choose::exclude(daemon, ui, paths).await,
        Command::Include { paths } => choose::include(daemon, ui, paths).await,
        Command::Choose { command } => choose::run(daemon, ui, command).await,
        Command::Ignore { command } => ignore::run(daemon, ui, command).await,
        Command::Policy { command } => policy::run(daemon, ui, command).await,
        Command::Voters { command } => voters::run(daemon, ui, command).await,
        Command::ConfirmDeletes(args) => confirm_deletes::run(daemon, ui, args).await,
        Command::Leftovers(args) => leftovers::run(daemon, ui, args).await,
        Command::Override { dry_run, yes } => overriding::run(daemon, ui, dry_run, yes).await,
        Command::Why { path } => why::run(daemon, ui, path).await,
        Command::Pause(args) => pause::pause(daemon, ui, args).await,
        Command::Fetch { path, no_wait } => fetch::run(daemon, ui, &path, no_wait).await,
        Command::Resume(args) => pause::resume(daemon, ui, args).await,
        Command::Leave { yes, to, force } => leave::run(daemon, ui, yes, to, force).await,
        Command::Version => version::run(daemon, ui).await,
        Command::Completions { shell } => manual::completions(ui, shell),
        Command::Manual { dir } => manual::write(ui, &dir),
    }
}
