//! A standalone node may have no supervisor, so it restarts itself to reopen tablets that ran out of space. To its files, that is a crash.

use rustix::io::{FdFlags, fcntl_setfd};
use std::{
    env, fs, io,
    os::{
        fd::{BorrowedFd, RawFd},
        unix::process::CommandExt,
    },
    path::Path,
    process::Command,
};

/// Runs the program anew in this process, with the same arguments. Returns only if that fails.
pub(super) fn restart(data_dir: &Path) -> io::Error {
    match close_on_exec(data_dir).and_then(|()| env::current_exe()) {
        Ok(program) => Command::new(program).args(env::args_os().skip(1)).exec(),
        Err(error) => error,
    }
}

/// raft-engine opens its files without `O_CLOEXEC`. If they stayed open, deleting them would free no space.
#[expect(unsafe_code, reason = "raft-engine does not lend its file descriptors")]
fn close_on_exec(data_dir: &Path) -> io::Result<()> {
    let data_dir = data_dir.canonicalize()?;
    for entry in fs::read_dir("/proc/self/fd")?.flatten() {
        let number = entry.file_name().to_string_lossy().parse::<RawFd>().ok();
        let is_data = fs::read_link(entry.path()).is_ok_and(|file| file.starts_with(&data_dir));
        // The standard streams may go to a file in the data folder.
        if let Some(number) = number.filter(|number| is_data && *number > 2) {
            // SAFETY: only a flag is set. If another thread has closed the descriptor, the call fails, or flags another file of this node.
            let _closed_meanwhile = fcntl_setfd(unsafe { BorrowedFd::borrow_raw(number) }, FdFlags::CLOEXEC);
        }
    }
    Ok(())
}
