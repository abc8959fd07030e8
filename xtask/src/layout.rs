//! `cargo xtask layout`: which functions a node runs, written down for the linker, which lays them side by side.
//!
//! The kernel maps a program in pieces of 64 KiB and more around what is called. Where the functions of a start and of the first
//! requests lie among ten megabytes of others, most of those are mapped, too, and count as the node's memory.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::prepare;
use crate::process::{cache, cargo, root, run as step};

/// The profiles that have a list for `crates/cli/build.rs`, each with the command that builds its program with names.
const PROFILES: [(&str, &[&str]); 2] = [("release", &["build", "--release"]), ("dist", &["ship-with-names"])];

/// Writes the lists of both profiles anew, or that of the named one.
pub(crate) fn run(arguments: &[String]) -> Result<()> {
    let is_wanted = |profile: &str| arguments.is_empty() || arguments == [profile];
    ensure!(PROFILES.iter().any(|(profile, _)| is_wanted(profile)), "usage: cargo xtask layout [release | dist]");
    PROFILES.iter().filter(|(profile, _)| is_wanted(profile)).try_for_each(|(profile, build)| write(profile, build))
}

/// Runs a node under valgrind, with a producer and a group of one, and writes the functions that it calls.
fn write(profile: &str, build: &[&str]) -> Result<()> {
    step("building", cargo().args(build))?;
    let server = cache().with_file_name(profile).join("chronik-server");
    let called = called_by_a_node(&server)?;
    ensure!(called.len() > 500, "{} functions: valgrind found no names. Is RUSTFLAGS set?", called.len());
    let beginnings = beginnings(&symbols(&server)?, &called);
    let list = format!("crates/cli/layout/{profile}.ld");
    fs::write(root().join(&list), script(&beginnings))?;
    println!("{} functions are written to {list}, by {} beginnings of their names", called.len(), beginnings.len());
    Ok(())
}

/// Names of all functions that a node calls from its start to its stop.
fn called_by_a_node(server: &Path) -> Result<BTreeSet<String>> {
    let directory = cache().join("layout");
    let _ = fs::remove_dir_all(&directory);
    fs::create_dir_all(&directory)?;
    let out = directory.join("callgrind");
    let address = TcpListener::bind("127.0.0.1:0")?.local_addr()?.to_string();
    let mut valgrind = Command::new("valgrind");
    valgrind.args(["--tool=callgrind", "--demangle=no"]).arg(format!("--callgrind-out-file={}", out.display()));
    // By a file, as a service is.
    let file = directory.join("chronik.toml");
    fs::write(&file, format!("[node.addresses]\nkafka = \"{address}\"\nhttp = \"127.0.0.1:0\"\n\n[storage]\nsync = \"commit\"\n"))?;
    valgrind.arg(server).args(["start", "--data-dir"]).arg(directory.join("data")).arg("--config").arg(file);
    valgrind.stdout(Stdio::null()).stderr(Stdio::null());
    let mut node = valgrind.spawn().context("valgrind is missing: apt-get install valgrind (or your system's package of that name)")?;
    let served = wait_until_it_serves(&mut node, &address).and_then(|()| serve(server, &address));
    // SIGTERM, so that valgrind writes down what it saw.
    step("stopping the node", Command::new("kill").arg(node.id().to_string()))?;
    node.wait()?;
    served?;
    Ok(names(&fs::read_to_string(out)?))
}

/// Clients of two kinds, and some seconds in which there is nothing to do.
fn serve(server: &Path, address: &str) -> Result<()> {
    step("a client", Command::new(prepare::python()?).args(["-c", CLIENT, address]))?;
    let mut other = Command::new(server);
    other.args(["bench", "produce", "--records", "200", "--bootstrap-server", address]).stdout(Stdio::null());
    step("another", &mut other)?;
    sleep(Duration::from_secs(5));
    Ok(())
}

fn wait_until_it_serves(node: &mut Child, address: &str) -> Result<()> {
    while TcpStream::connect(address).is_err() {
        ensure!(node.try_wait()?.is_none(), "the node ended before it served");
        sleep(Duration::from_millis(200));
    }
    Ok(())
}

/// A producer and a member of a group, as most clients are.
const CLIENT: &str = "
import sys
from confluent_kafka import Consumer, Producer

servers = {'bootstrap.servers': sys.argv[1]}
producer = Producer(servers | {'enable.idempotence': True})
for number in range(200):
    producer.produce('layout', b'%d' % number)
assert producer.flush(60) == 0
member = Consumer(servers | {'group.id': 'layout', 'auto.offset.reset': 'earliest'})
member.subscribe(['layout'])
read = 0
while read < 200:
    read += len(member.consume(200 - read, timeout=60))
member.close()
";

/// What stands behind `fn=(7)` and `cfn=(7)` where a number first has its name; recursion has a number behind the name.
fn names(callgrind: &str) -> BTreeSet<String> {
    let named = callgrind.lines().filter_map(|line| line.strip_prefix("fn=(").or_else(|| line.strip_prefix("cfn=(")));
    let named = named.filter_map(|line| line.split_once(") ")?.1.split(['\'', ' ']).next());
    named.filter(|name| name.starts_with("_R")).map(str::to_owned).collect()
}

/// The program's functions: all names that each of them has, for those that came out alike are one.
fn symbols(server: &Path) -> Result<Vec<Vec<String>>> {
    let output = Command::new("nm").arg(server).output().context("nm is missing: apt-get install binutils (or your system's package of that name)")?;
    ensure!(output.status.success(), "nm: {}", String::from_utf8_lossy(&output.stderr));
    let mut functions = BTreeMap::<&str, Vec<String>>::new();
    let listed = String::from_utf8(output.stdout)?;
    for line in listed.lines() {
        if let [address, "t" | "T" | "w" | "W", name] = line.split(' ').collect::<Vec<_>>()[..] {
            functions.entry(address).or_default().push(name.to_owned());
        }
    }
    Ok(functions.into_values().collect())
}

/// The shortest beginnings of patterns that fit what is called and nothing else. A function lies in a section with one of its names.
fn beginnings(functions: &[Vec<String>], called: &BTreeSet<String>) -> BTreeSet<String> {
    let (wanted, others): (Vec<_>, Vec<_>) = functions.iter().partition(|names| names.iter().any(|name| called.contains(name)));
    let others: BTreeSet<&str> = others.into_iter().flatten().map(String::as_str).collect();
    let fits_another = |beginning: &str| {
        let certain = beginning.split(['*', '?']).next().unwrap_or_default();
        others.range(certain..).take_while(|other| other.starts_with(certain)).any(|other| fits(beginning.as_bytes(), other.as_bytes()))
    };
    // Shorter than what it has in common with its neighbours in the order of the alphabet, none needs to be tried.
    let alphabet: BTreeSet<String> = others.iter().map(|name| pattern(name)).collect();
    let common = |one: &str, other: Option<&String>| other.map_or(0, |other| one.bytes().zip(other.bytes()).take_while(|(a, b)| a == b).count());
    let shortest = |name: &String| {
        let pattern = pattern(name);
        let before = common(&pattern, alphabet.range(..pattern.clone()).next_back());
        let after = common(&pattern, alphabet.range(pattern.clone()..).next());
        let end = (before.max(after) + 1..pattern.len()).find(|end| !fits_another(&pattern[..*end]));
        pattern[..end.unwrap_or(pattern.len())].to_owned()
    };
    wanted.into_iter().flatten().map(shortest).collect()
}

/// Whether `text` begins as `pattern` says, where `?` is any letter and `*` any number of them, as for the linker.
fn fits(pattern: &[u8], text: &[u8]) -> bool {
    match (pattern, text) {
        ([], _) => true,
        ([b'*', rest @ ..], _) => (0..=text.len()).any(|skipped| fits(rest, &text[skipped..])),
        ([b'?', rest @ ..], [_, text @ ..]) => fits(rest, text),
        ([wanted, rest @ ..], [found, text @ ..]) => wanted == found && fits(rest, text),
        (_, []) => false,
    }
}

/// A mangled name without what another compiler or version would make another: the numbers of crates (`Cs`, letters and digits, `_`), and the
/// places that are referred back to (`B`, a place, `_`), which move with the length of those.
fn pattern(name: &str) -> String {
    let name = name.split_once(".llvm.").map_or(name, |(name, _)| name);
    let mut pattern = String::new();
    let mut rest = name;
    while let Some(at) = rest.find(['B', 'C']) {
        let (before, found) = rest.split_at(at);
        let number = found.find('_').filter(|end| found[..*end].bytes().all(|letter| letter.is_ascii_alphanumeric())).unwrap_or(0);
        let (fits, end) = match (found.starts_with("Cs"), number) {
            (true, 10..=16) => ("Cs*", number),
            (false, 1..=4) if found.starts_with('B') => (&"B???"[..number], number),
            _ => (&found[..1], 1),
        };
        pattern.push_str(before);
        pattern.push_str(fits);
        rest = &found[end..];
    }
    pattern + rest
}

fn script(beginnings: &BTreeSet<String>) -> String {
    let mut script = String::from(
        "/* Written by `cargo xtask layout`: what a node calls lies side by side (xtask/src/layout.rs says why). */\n\
         SECTIONS\n{\n  .text.called :\n  {\n    *crt1.o(.text)\n    *(.text.main)\n",
    );
    for name in beginnings {
        // What is marked as cold has a section of another name.
        script += &format!("    *(.text.{name}* .text.unlikely.{name}*)\n");
    }
    script + "  }\n}\nINSERT BEFORE .text;\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(names: &[&str]) -> BTreeSet<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    #[test]
    fn names_without_what_changes() {
        assert_eq!(pattern("_RNvNtCsgEmfK2I1SDS_4core3fmt5write"), "_RNvNtCs*_4core3fmt5write");
        assert_eq!(pattern("_RNvCs_5Csv"), "_RNvCs_5Csv");
        assert_eq!(pattern("_RINvNtCsgEmfK2I1SDS_4core3BoxNtB5_3BagNtB1x_1BE.llvm.36437"), "_RINvNtCs*_4core3BoxNtB?_3BagNtB??_1BE");
    }

    #[test]
    fn each_function_that_is_called_once() {
        let callgrind = "fn=(1) _RNvC1a1f'2\n1 2\ncfn=(2) _RNvC1a1g\ncfn=(1)\nfn=(3) main\n";
        assert_eq!(names(callgrind), set(&["_RNvC1a1f", "_RNvC1a1g"]));
    }

    #[test]
    fn as_much_of_a_name_as_tells_it_from_what_is_not_called() {
        let functions = [vec!["_Rread"], vec!["_Rready", "_Rsame"], vec!["_Rwait", "_Rwrite"], vec!["_Rwrong"]];
        let functions = functions.map(|names| names.into_iter().map(str::to_owned).collect::<Vec<_>>());
        assert_eq!(beginnings(&functions, &set(&["_Rready", "_Rwrite"])), set(&["_Rready", "_Rs", "_Rwa", "_Rwri"]));
        let functions = [vec!["_RCs0123456789_1a1f".to_owned()], vec!["_RCs9876543210_1bCs0123456789_1a1g".to_owned()]];
        assert_eq!(beginnings(&functions, &set(&["_RCs0123456789_1a1f"])), set(&["_RCs*_1a1f"]), "a star reaches far");
        assert!(script(&set(&["_Rwa"])).contains("\n    *(.text._Rwa* .text.unlikely._Rwa*)\n"));
    }
}
