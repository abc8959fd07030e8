//! One suite for both sides.

use std::io::{self, Read, Write};
use std::os::fd::AsFd;
use std::os::unix::net::{UnixListener, UnixStream};
use std::os::unix::process::ExitStatusExt;
use std::process::Command;
use std::{fs, thread};

use parking_lot::Mutex;
use rustix::process::{Resource, Rlimit, Signal, getpriority_process, getrlimit, setrlimit};

use crate::Platform;
use crate::portable::Portable;

const SIDES: &[&dyn Platform] = &[
    &Portable,
    #[cfg(target_os = "linux")]
    &crate::linux::Linux,
];

/// A child that is being started holds a copy of each pipe of this process.
static CHILDREN: Mutex<()> = Mutex::new(());

#[test]
fn a_file_arrives_whole_through_a_socket_that_fills_up() {
    let content: Vec<u8> = (0..3_000_000).map(|index| (index % 251) as u8).collect();
    let mut file = tempfile::tempfile().unwrap();
    file.write_all(&content).unwrap();
    for side in SIDES {
        let (sender, mut receiver) = UnixStream::pair().unwrap();
        sender.set_nonblocking(true).unwrap();
        let (mut sent, mut received) = (0, Vec::new());
        let mut receive_up_to = |sent: usize| {
            let start = received.len();
            received.resize(sent, 0_u8);
            receiver.read_exact(&mut received[start..]).unwrap();
        };
        loop {
            match side.send_file(sender.as_fd(), file.as_fd(), 7 + sent as u64, 50_001) {
                Ok(0) => break,
                Ok(count @ ..=50_001) => sent += count,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => receive_up_to(sent),
                other => panic!("{other:?}"),
            }
        }
        receive_up_to(sent);
        assert!(received == content[7..]);
    }
}

#[test]
fn a_socket_in_a_deep_directory_is_reached_and_no_link_stays() {
    let root = tempfile::tempdir().unwrap();
    let directory = root.path().join("deep".repeat(40));
    fs::create_dir(&directory).unwrap();
    let path = || Portable.socket_path(&directory, "node.sock").unwrap();
    let _listener = UnixListener::bind(path().as_path()).unwrap();
    UnixStream::connect(path().as_path()).unwrap();
    let dropped = path().as_path().to_owned();
    assert!(directory.join("node.sock").exists() && !dropped.exists());
}

#[test]
fn a_pipe_is_closed_when_its_reader_is_gone() {
    let _no_child_starts = CHILDREN.lock();
    for side in SIDES {
        let (reader, writer) = io::pipe().unwrap();
        assert!(!side.is_pipe_closed(writer.as_fd()));
        drop(reader);
        assert!(side.is_pipe_closed(writer.as_fd()));
        assert!(!side.is_pipe_closed(tempfile::tempfile().unwrap().as_fd()));
    }
}

#[test]
fn the_system_accepts_the_highest_limit_of_descriptors() {
    for side in SIDES {
        let limit = Rlimit { current: side.descriptors_max(), ..getrlimit(Resource::Nofile) };
        setrlimit(Resource::Nofile, limit).unwrap();
    }
}

#[test]
fn a_thread_with_a_lower_priority_leaves_the_others_alone() {
    for side in SIDES {
        let before = getpriority_process(None).unwrap();
        thread::spawn(move || side.lower_thread_priority(5)).join().unwrap();
        assert_eq!(getpriority_process(None).unwrap(), before);
    }
}

#[test]
fn a_child_is_listed_and_gets_a_signal_while_another_thread_waits() {
    let _children = CHILDREN.lock();
    let mark = format!("child-of-{}", std::process::id());
    for side in SIDES {
        let ((input, _open), (mut output, writer)) = (io::pipe().unwrap(), io::pipe().unwrap());
        let started = Command::new("sh").args(["-c", "echo; read line", &mark]).stdin(input).stdout(writer).spawn();
        let child = started.and_then(|child| side.share_child(child)).unwrap();
        output.read_exact(&mut [0]).unwrap();
        let is_listed = || side.command_lines().iter().flatten().any(|argument| argument == mark.as_bytes());
        assert!(is_listed());
        thread::scope(|scope| {
            let waiter = scope.spawn(|| child.wait().unwrap());
            child.signal(Signal::KILL);
            assert_eq!(waiter.join().unwrap().signal(), Some(libc::SIGKILL));
        });
        assert!(!is_listed());
    }
}

#[test]
fn the_host_name_is_that_of_the_system() {
    let _children = CHILDREN.lock();
    let printed = Command::new("uname").arg("-n").output().unwrap().stdout;
    for side in SIDES {
        assert_eq!(side.host_name().as_bytes(), printed.trim_ascii());
    }
}

#[test]
fn random_bytes_do_not_repeat() {
    for side in SIDES {
        assert_ne!(side.random_bytes(), side.random_bytes());
    }
}

#[test]
fn an_ignored_hangup_is_recognised() {
    for (action, is_ignored) in [(libc::SIG_DFL, false), (libc::SIG_IGN, true)] {
        // SAFETY: neither action runs code of this process.
        unsafe { libc::signal(libc::SIGHUP, action) };
        assert!(SIDES.iter().all(|side| side.is_hangup_ignored() == is_ignored));
    }
}
