//! `certs`: a private certificate authority in a directory. It needs no running node.

pub(crate) mod arguments;
pub(crate) mod directory;
mod report;

use std::path::{Path, PathBuf};

use chronik_config::{Code, Problem};
use chronik_security::authority::{Description, Revocation, Role, Subject, now};

use crate::arguments::Output;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::text::counted;
use crate::{confirm, print};
use arguments::{CertsArguments, CertsCommand, Named, Subjects};
use directory::History;

pub(crate) use directory::Directory;

pub(crate) fn run(CertsArguments { command, dir }: &CertsArguments) -> Exit {
    let done = match command {
        CertsCommand::Create(subjects) => create(dir, subjects),
        CertsCommand::Add(subjects) => add(dir, subjects),
        CertsCommand::Renew { names, all, lifetime } => renew(dir, names, *all, lifetime.days),
        CertsCommand::Revoke { names, replaced, yes } => revoke(dir, names, *replaced, *yes),
        CertsCommand::Show { files, output } => show(dir, files, output.output),
    };
    done.map_or_else(Failure::print, |()| Exit::Done)
}

fn create(path: &Path, given: &Subjects) -> Result<(), Failure> {
    let mut subjects = given.all();
    if given.node.is_empty() {
        subjects.insert(0, Named { name: "node".to_owned(), hosts: Vec::new() }.to_node());
    }
    Directory::create(path, &subjects)?.add(&subjects, given.lifetime.days)?;
    print::out(&report::created(path, &subjects));
    Ok(())
}

fn add(path: &Path, given: &Subjects) -> Result<(), Failure> {
    let subjects = given.all();
    Directory::open(path)?.add(&subjects, given.lifetime.days)?;
    print::out(&report::added(path, &subjects));
    Ok(())
}

fn renew(path: &Path, names: &[Named], all: bool, days: u32) -> Result<(), Failure> {
    let (directory, history) = (Directory::open(path)?, History::read(path)?);
    let in_use = history.current().filter(|found| found.subject.role != Role::Authority && !history.is_revoked(found));
    let subjects: Vec<Subject> = match all {
        true => in_use.map(|found| found.subject.clone()).collect(),
        false => names.iter().map(|named| renewed_subject(&history, named)).collect::<Result<_, _>>()?,
    };
    subjects.iter().try_for_each(|subject| directory.renew(subject, days))?;
    let history = History::read(path)?;
    let renewed: Vec<_> = history.current().filter(|found| subjects.contains(&found.subject)).cloned().collect();
    report::certificates(&renewed, &history, Output::Table);
    print::out("\nCopy each new key and certificate to its machine. Nodes read them without a restart.\n");
    Ok(())
}

fn renewed_subject(history: &History, named: &Named) -> Result<Subject, Failure> {
    match &newest(history, &named.name)?.subject {
        subject if named.hosts.is_empty() => Ok(subject.clone()),
        Subject { role: Role::Node, .. } => Ok(named.to_node()),
        Subject { name, .. } => {
            let problem = Problem::error(Code::Argument, format!("`{name}` is a client, and only a node has hosts"));
            Err(Failure::new(problem.fix(format!("chronik-server certs renew {name}")), Exit::Usage))
        }
    }
}

fn revoke(path: &Path, names: &[String], only_replaced: bool, is_confirmed: bool) -> Result<(), Failure> {
    let (directory, mut history) = (Directory::open(path)?, History::read(path)?);
    let current = names.iter().map(|name| newest(&history, name)).collect::<Result<Vec<_>, _>>()?;
    let valid = history.issued.iter().filter(|found| names.contains(&found.subject.name) && !history.is_revoked(found));
    let chosen: Vec<Description> = valid.filter(|found| !(only_replaced && current.contains(found))).cloned().collect();
    if chosen.is_empty() {
        print::out("No certificate is left to revoke.\n");
        return Ok(());
    }
    if !is_confirmed {
        let change = format!("revoke {} of {}", counted(chosen.len(), "certificate"), names.join(", "));
        confirm::confirm_in(&format!("directory {}", path.display()), &change)?;
    }
    history.revoked.extend(chosen.iter().map(|found| Revocation { serial: found.serial.clone(), revoked_at: now() }));
    directory.write_revocations(&history.revoked)?;
    report::certificates(&chosen, &history, Output::Table);
    print::out(&format!(
        "\nCopy {} to `tls.crl_file` of every node. Nodes read it without a restart.\n",
        path.join(directory::REVOKED).display()
    ));
    Ok(())
}

fn show(path: &Path, files: &[PathBuf], output: Output) -> Result<(), Failure> {
    if files.is_empty() {
        let history = History::read(path)?;
        report::certificates(&history.current().cloned().collect::<Vec<_>>(), &history, output);
    } else {
        let found = files.iter().map(|file| directory::describe(file)).collect::<Result<Vec<_>, _>>()?;
        report::certificates(&found.concat(), &History::read(path).unwrap_or_default(), output);
    }
    Ok(())
}

fn newest<'a>(history: &'a History, name: &str) -> Result<&'a Description, Failure> {
    history.newest(name).ok_or_else(|| {
        let problem = Problem::error(Code::File, format!("the authority has issued no certificate for `{name}`"));
        Failure::new(problem.fix("list the names: chronik-server certs show"), Exit::NotFound)
    })
}
