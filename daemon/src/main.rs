//! The `p2p_sync_daemon` program.

use p2p_sync_daemon_support::memory::Allocator;

#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

fn main() -> std::process::ExitCode {
    p2p_sync_daemon::main()
}
