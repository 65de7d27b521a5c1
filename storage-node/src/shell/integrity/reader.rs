//! Reads files from the disk itself. The page cache would hide damage below it, and lose what clients need.

use rustix::{
    fs::{Advice, Mode, OFlags, fadvise},
    io::Errno,
};
use std::{
    fs::File,
    io::{self, Read},
    path::Path,
    thread::park_timeout,
    time::Duration,
};

/// The size of one request, in bytes. A client's read waits behind at most one.
const PART_BYTES: usize = 128 << 10;

/// Direct I/O needs buffers and offsets at multiples of the block size.
const ALIGNMENT: usize = 4 << 10;

/// For how many seconds a lack of file descriptors is waited out, since it says nothing about the file.
const OPEN_SECONDS_MAX: usize = 60;

/// Passes each part of a file to `take`, in order.
pub(super) fn read_uncached(path: &Path, mut take: impl FnMut(&[u8])) -> io::Result<()> {
    let (mut file, mut memory) = (open(path)?, vec![0; PART_BYTES + ALIGNMENT]);
    let start = memory.as_ptr().align_offset(ALIGNMENT);
    let buffer = &mut memory[start..start + PART_BYTES];
    loop {
        let length = match file.read(buffer) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            read => read?,
        };
        take(&buffer[..length]);
        // Only the end of a file is not aligned, and a direct read from there may be refused.
        if length == 0 || !length.is_multiple_of(ALIGNMENT) {
            return Ok(());
        }
    }
}

fn open(path: &Path) -> io::Result<File> {
    for _ in 0..OPEN_SECONDS_MAX {
        match rustix::fs::open(path, OFlags::RDONLY | OFlags::CLOEXEC | OFlags::DIRECT, Mode::empty()) {
            Err(Errno::MFILE | Errno::NFILE) => park_timeout(Duration::from_secs(1)),
            // The file system has no direct I/O.
            Err(Errno::INVAL) => break,
            opened => return Ok(opened?.into()),
        }
    }
    let file = File::open(path)?;
    let _best_effort = fadvise(&file, 0, None, Advice::DontNeed);
    Ok(file)
}
