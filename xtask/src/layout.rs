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

/// The profiles that have a list for `crates/cli/build.rs`: the name, the command that builds its program with names, and the bytes of
/// uncalled code that one more pattern has to keep out. The linker tries each pattern on each function, and `release` has 100,000.
const PROFILES: [(&str, &[&str], u64); 2] = [("release", &["build", "--release"], 2048), ("dist", &["ship-with-names"], 128)];

/// A longer pattern fits fewer uncalled functions, and a shorter one survives more changes of the code.
const SPARE_LETTERS: usize = 24;

/// One name of a function of the program.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Function {
    pattern: String,
    bytes: u64,
    is_called: bool,
}

/// Writes the lists of both profiles anew, or that of the named one.
pub(crate) fn run(arguments: &[String]) -> Result<()> {
    let is_wanted = |profile: &str| arguments.is_empty() || arguments == [profile];
    ensure!(PROFILES.iter().any(|(profile, ..)| is_wanted(profile)), "usage: cargo xtask layout [release | dist]");
    PROFILES.iter().filter(|(profile, ..)| is_wanted(profile)).try_for_each(|(profile, build, cost)| write(profile, build, *cost))
}

/// Runs a node under valgrind, with a producer and a group of one, and writes the functions that it calls.
fn write(profile: &str, build: &[&str], pattern_cost_bytes: u64) -> Result<()> {
    step("building", cargo().args(build))?;
    let server = cache().with_file_name(profile).join("chronik-server");
    let called = called_by_a_node(&server)?;
    ensure!(called.len() > 500, "{} functions: valgrind found no names. Is RUSTFLAGS set?", called.len());
    let (_, beginnings) = beginnings(&functions(&symbols(&server)?, &called), pattern_cost_bytes);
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

/// Returns the program's symbols with their sizes, as `nm` lists them.
fn symbols(server: &Path) -> Result<String> {
    let output = Command::new("nm").arg("--print-size").arg(server).output();
    let output = output.context("nm is missing: apt-get install binutils (or your system's package of that name)")?;
    ensure!(output.status.success(), "nm: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}

/// Returns the functions, sorted. Functions that came out alike are one, in a section with any of their names.
fn functions(symbols: &str, called: &BTreeSet<String>) -> Vec<Function> {
    let mut by_address = BTreeMap::<(&str, u64), Vec<&str>>::new();
    for line in symbols.lines() {
        if let [address, size, "t" | "T" | "w" | "W", name] = line.split(' ').collect::<Vec<_>>()[..] {
            by_address.entry((address, u64::from_str_radix(size, 16).unwrap_or(0))).or_default().push(name);
        }
    }
    let mut functions = Vec::new();
    for ((_, bytes), names) in by_address {
        let (bytes, is_called) = (bytes / names.len() as u64, names.iter().any(|name| called.contains(*name)));
        functions.extend(names.into_iter().map(|name| Function { pattern: pattern(name), bytes, is_called }));
    }
    functions.sort();
    functions
}

/// Returns the cheapest beginnings of names that fit all called functions among the sorted `functions`, and their cost: the bytes of
/// all functions that they fit, and `pattern_cost_bytes` for each.
fn beginnings(functions: &[Function], pattern_cost_bytes: u64) -> (u64, BTreeSet<String>) {
    cover(functions, 0, pattern_cost_bytes)
}

/// The first `known` letters tell these functions from all others.
fn cover(functions: &[Function], known: usize, pattern_cost_bytes: u64) -> (u64, BTreeSet<String>) {
    if !functions.iter().any(|function| function.is_called) {
        return (0, BTreeSet::new());
    }
    let (first, last) = (&functions[0].pattern, &functions[functions.len() - 1].pattern);
    let common = first.bytes().zip(last.bytes()).take_while(|(one, other)| one == other).count();
    let bytes: u64 = functions.iter().map(|function| function.bytes).sum();
    // A `*` can reach into a later part of another name, so the pattern keeps some letters more than the order needs.
    let together = (bytes + pattern_cost_bytes, BTreeSet::from([first[..common.min(known + SPARE_LETTERS)].to_owned()]));
    if common == first.len() {
        return together;
    }
    let mut apart = (0, BTreeSet::new());
    for group in functions.chunk_by(|one, other| one.pattern.as_bytes()[common] == other.pattern.as_bytes()[common]) {
        let (cost, beginnings) = cover(group, common + 1, pattern_cost_bytes);
        apart.0 += cost;
        apart.1.extend(beginnings);
    }
    if together.0 <= apart.0 { together } else { apart }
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
         SECTIONS\n{\n  .text.called :\n  {\n    *crt1.o(.text)\n    *(.text.main)\n    *(\n",
    );
    for name in beginnings {
        // What is marked as cold has a section of another name.
        script += &format!("      .text.{name}* .text.unlikely.{name}*\n");
    }
    // One list for all: the linker goes through the sections once for each list.
    script + "    )\n  }\n}\nINSERT BEFORE .text;\n"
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
    fn a_pattern_is_added_where_it_keeps_out_more_than_it_costs() {
        let symbols = "1 10 t _Rread\n2 10 t _Rready\n2 10 t _Rsame\n3 10 t _Rwrite\n4 1000 t _Rwrong\n5 8 r _Rdata\n";
        let functions = functions(symbols, &set(&["_Rready", "_Rwrite"]));
        assert_eq!(beginnings(&functions, 100).1, set(&["_Rread", "_Rsame", "_Rwrite"]));
        assert_eq!(beginnings(&functions, 10_000).1, set(&["_R"]));
        assert!(script(&set(&["_Rwa"])).contains("\n      .text._Rwa* .text.unlikely._Rwa*\n"));
    }
}
