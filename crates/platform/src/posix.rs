//! Calls of POSIX that the standard library lacks.

use std::ffi::CStr;
use std::os::fd::BorrowedFd;

use rustix::event::{PollFd, PollFlags, Timespec, poll};

/// Returns the name of this machine, or an empty text if the system does not tell it.
pub(crate) fn host_name() -> String {
    let mut buffer = [0_u8; 256];
    // SAFETY: the call writes no more bytes than the buffer has.
    let result = unsafe { libc::gethostname(buffer.as_mut_ptr().cast(), buffer.len()) };
    let name = CStr::from_bytes_until_nul(&buffer).ok().filter(|_| result == 0);
    name.map_or_else(String::new, |name| name.to_string_lossy().trim().to_owned())
}

/// Returns whether this process ignores SIGHUP, as it does under `nohup`.
pub(crate) fn is_hangup_ignored() -> bool {
    // SAFETY: zero is a valid value of each field.
    let mut action: libc::sigaction = unsafe { std::mem::zeroed() };
    // SAFETY: without a new action, the call only writes the present one to `action`.
    let result = unsafe { libc::sigaction(libc::SIGHUP, std::ptr::null(), &raw mut action) };
    result == 0 && action.sa_sigaction == libc::SIG_IGN
}

/// Returns the events of a descriptor without waiting.
pub(crate) fn poll_now(descriptor: BorrowedFd<'_>, interest: PollFlags) -> PollFlags {
    let mut descriptors = [PollFd::from_borrowed_fd(descriptor, interest)];
    match poll(&mut descriptors, Some(&Timespec { tv_sec: 0, tv_nsec: 0 })) {
        Ok(_) => descriptors[0].revents(),
        Err(_) => PollFlags::empty(),
    }
}
