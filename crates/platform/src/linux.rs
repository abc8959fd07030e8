//! The Linux side.

use std::num::NonZero;
use std::os::fd::{BorrowedFd, OwnedFd};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, ExitStatus};
use std::ptr::NonNull;
use std::sync::Arc;
use std::{fs, io};

use parking_lot::Mutex;
use rustix::event::PollFlags;
use rustix::mm::{Advice, madvise};
use rustix::process::{Pid, PidfdFlags, Resource, Signal, getrlimit, pidfd_open, pidfd_send_signal};

use crate::interface::{ChildProcess, PageSize, Platform};
use crate::posix::poll_now;
use crate::socket_path::SocketPath;

pub(crate) struct Linux;

impl Platform for Linux {
    fn send_file(
        &self,
        socket: BorrowedFd<'_>,
        file: BorrowedFd<'_>,
        mut position: u64,
        bytes: usize,
    ) -> io::Result<usize> {
        Ok(rustix::fs::sendfile(socket, file, Some(&mut position), bytes)?)
    }

    fn socket_path(&self, directory: &Path, name: &str) -> io::Result<SocketPath> {
        // Without a writable /tmp the direct path may still fit, because Linux allows four more bytes.
        SocketPath::shortened(directory, name).or_else(|_| Ok(SocketPath::direct(directory, name)))
    }

    fn abstract_socket(&self, name: &[u8]) -> io::Result<SocketAddr> {
        SocketAddr::from_abstract_name(name)
    }

    fn is_pipe_closed(&self, output: BorrowedFd<'_>) -> bool {
        poll_now(output, PollFlags::empty()).contains(PollFlags::ERR)
    }

    fn is_volatile(&self, path: &Path) -> bool {
        // The magic numbers of tmpfs, ramfs and overlayfs (statfs(2)).
        const VOLATILE: [u32; 3] = [0x0102_1994, 0x8584_58f6, 0x794c_7630];
        rustix::fs::statfs(path).is_ok_and(|found| VOLATILE.contains(&(found.f_type as u32)))
    }

    fn is_subdirectory_mount(&self, mount_point: &Path) -> bool {
        // The fourth field is the directory of the file system, and the last mount hides the others (proc_pid_mountinfo(5)).
        let table = fs::read("/proc/self/mountinfo").unwrap_or_default();
        let wanted = mount_point.to_string_lossy().replace('\\', r"\134").replace(' ', r"\040").replace('\t', r"\011");
        let table = String::from_utf8_lossy(&table);
        let mount = table.lines().rfind(|line| line.split(' ').nth(4) == Some(wanted.as_str()));
        mount.is_some_and(|line| line.split(' ').nth(3) != Some("/"))
    }

    fn descriptors_max(&self) -> Option<u64> {
        getrlimit(Resource::Nofile).maximum
    }

    fn host_name(&self) -> String {
        fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default().trim().to_owned()
    }

    fn random_bytes(&self) -> [u8; 16] {
        let mut bytes = [0; 16];
        let filled = rustix::rand::getrandom(&mut bytes, rustix::rand::GetRandomFlags::empty());
        assert_eq!(filled, Ok(bytes.len()), "the system's source of randomness answers small requests whole");
        bytes
    }

    unsafe fn advise_page_size(&self, start: NonNull<u8>, length: usize, size: PageSize) {
        let advice = match size {
            PageSize::Small => Advice::LinuxNoHugepage,
            PageSize::Large => Advice::LinuxHugepage,
        };
        // SAFETY: the caller owns the mapping, and neither advice changes its content.
        let _ = unsafe { madvise(start.as_ptr().cast(), length, advice) };
    }

    fn lower_thread_priority(&self, niceness: i32) {
        let _ = rustix::process::nice(niceness);
    }

    fn thread_number(&self) -> i32 {
        rustix::thread::gettid().as_raw_pid()
    }

    fn is_thread_runnable(&self, number: i32) -> bool {
        // The state follows the name, which stands in parentheses.
        let status = fs::read_to_string(format!("/proc/self/task/{number}/stat")).unwrap_or_default();
        status.rsplit_once(") ").is_some_and(|(_, fields)| fields.starts_with('R'))
    }

    fn use_precise_timers(&self) -> io::Result<()> {
        // By default a thread is woken up to 50 µs late.
        Ok(rustix::thread::set_current_timer_slack(NonZero::new(1))?)
    }

    fn own_program(&self) -> io::Result<PathBuf> {
        // This path also works after the file was replaced.
        Ok("/proc/self/exe".into())
    }

    fn is_hangup_ignored(&self) -> bool {
        let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
        let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
        // A mask in which SIGHUP, the first signal, is the lowest bit.
        ignored.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).is_some_and(|mask| mask & 1 == 1)
    }

    fn end_with_parent(&self) -> io::Result<()> {
        Ok(rustix::process::set_parent_process_death_signal(Some(Signal::KILL))?)
    }

    fn share_child(&self, mut child: Child) -> io::Result<Arc<dyn ChildProcess>> {
        match pidfd_open(Pid::from_child(&child), PidfdFlags::empty()) {
            Ok(descriptor) => Ok(Arc::new(PidfdChild { descriptor, child: Mutex::new(child) })),
            Err(error) => {
                let _ = child.kill();
                let _ = child.wait();
                Err(error.into())
            }
        }
    }

    fn command_lines(&self) -> Vec<Vec<Vec<u8>>> {
        let (Ok(entries), Ok(own)) = (fs::read_dir("/proc"), fs::metadata("/proc/self")) else { return Vec::new() };
        let processes = entries.flatten().filter(|entry| {
            let is_process = entry.file_name().as_encoded_bytes().iter().all(u8::is_ascii_digit);
            is_process && entry.metadata().is_ok_and(|process| process.uid() == own.uid())
        });
        let lines = processes.filter_map(|process| fs::read(process.path().join("cmdline")).ok());
        lines.map(|line| line.split(|byte| *byte == 0).map(<[u8]>::to_vec).collect()).collect()
    }
}

struct PidfdChild {
    descriptor: OwnedFd,
    child: Mutex<Child>,
}

impl ChildProcess for PidfdChild {
    fn signal(&self, signal: Signal) {
        let _ = pidfd_send_signal(&self.descriptor, signal);
    }

    fn wait(&self) -> io::Result<ExitStatus> {
        self.child.lock().wait()
    }
}
