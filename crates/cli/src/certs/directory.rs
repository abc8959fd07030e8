//! The directory of an authority. `docs/operate/certificates.md` lists its files.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use chronik_config::{Code, Problem, properties};
use chronik_security::authority::{
    self, Authority, AuthorityError, Description, Issued, Revocation, Role, Subject, Validity,
};

use crate::connection::Failure;
use crate::exit::Exit;
use crate::files::{self, Mode};

pub(crate) const CERTIFICATE: &str = "ca.crt";
pub(super) const KEY: &str = "ca.key";
pub(crate) const REVOKED: &str = "ca.crl";
/// Every certificate that was ever issued, so that a revocation also finds those that were replaced.
const ISSUED: &str = "ca.issued";
pub(crate) const SECRET: &str = "cluster.secret";
pub(super) const TRUST_PROPERTIES: &str = "client.properties";
const OWN_FILES: [&str; 6] = [CERTIFICATE, KEY, REVOKED, ISSUED, SECRET, TRUST_PROPERTIES];

/// An authority, locked against other commands.
pub(crate) struct Directory {
    path: PathBuf,
    authority: Authority,
    _lock: File,
}

impl Directory {
    /// Creates an authority, unless one of its files or of those of `subjects` exists.
    pub(super) fn create(path: &Path, subjects: &[Subject]) -> Result<Directory, Failure> {
        let fix = "use `certs add` or `certs renew` for the existing authority, or another --dir for a new one";
        let names = distinct_files(subjects)?;
        fs::create_dir_all(path).map_err(|error| files::unwritable(path, &error))?;
        let _lock = lock(path)?;
        for name in OWN_FILES.into_iter().chain(names.iter().map(String::as_str)) {
            files::require_absent(&path.join(name), fix)?;
        }
        let authority = Authority::generate("Chronik CA").map_err(unusable(path))?;
        let directory = Directory { path: path.to_owned(), authority, _lock };
        directory.write(KEY, &directory.authority.key_pem(), Mode::Private)?;
        directory.write(CERTIFICATE, directory.authority.certificate_pem(), Mode::Public)?;
        directory.write(ISSUED, directory.authority.certificate_pem(), Mode::Public)?;
        directory.write_revocations(&[])?;
        directory.write(SECRET, &format!("{}\n", authority::cluster_secret()), Mode::Private)?;
        directory.write(TRUST_PROPERTIES, &directory.trust_properties(), Mode::Public)?;
        Ok(directory)
    }

    pub(crate) fn open(path: &Path) -> Result<Directory, Failure> {
        let (certificate, key) = (read(&path.join(CERTIFICATE))?, read(&path.join(KEY))?);
        let authority = Authority::open(&certificate, &key).map_err(unusable(path))?;
        Ok(Directory { path: path.to_owned(), authority, _lock: lock(path)? })
    }

    /// Issues a certificate and records it for a later revocation. The caller stores it and its key.
    pub(crate) fn issue(&self, subject: &Subject, days: u32) -> Result<Issued, Failure> {
        let issued = self.authority.issue(subject, Validity::days(days)).map_err(unusable(&self.path))?;
        self.write(ISSUED, &(read(&self.path.join(ISSUED))? + &issued.certificate_pem), Mode::Public)?;
        Ok(issued)
    }

    /// Writes all files of new subjects, or none if one of them exists.
    pub(super) fn add(&self, subjects: &[Subject], days: u32) -> Result<(), Failure> {
        for name in distinct_files(subjects)? {
            let fix = "choose another name, or replace the certificate: chronik-server certs renew NAME";
            files::require_absent(&self.path.join(name), fix)?;
        }
        for subject in subjects {
            self.renew(subject, days)?;
            if subject.role == Role::Client {
                self.write_properties(&subject.name)?;
            }
        }
        Ok(())
    }

    /// Writes a new key and certificate. Client properties stay, since the user may have added to them.
    pub(super) fn renew(&self, subject: &Subject, days: u32) -> Result<(), Failure> {
        let (Issued { certificate_pem, key_pem }, name) = (self.issue(subject, days)?, &subject.name);
        self.write(&format!("{name}.key"), &key_pem, Mode::Private)?;
        self.write(&format!("{name}.crt"), &certificate_pem, Mode::Public)?;
        if subject.role == Role::Client {
            self.write(&format!("{name}.keystore.pem"), &(key_pem + &certificate_pem), Mode::Private)?;
        }
        Ok(())
    }

    pub(super) fn write_revocations(&self, revoked: &[Revocation]) -> Result<(), Failure> {
        self.write(REVOKED, &self.authority.revocation_list(revoked).map_err(unusable(&self.path))?, Mode::Public)
    }

    fn write_properties(&self, name: &str) -> Result<(), Failure> {
        let own = |extension: &str| files::absolute(&self.path.join(format!("{name}.{extension}")));
        let java = properties::text(&[("ssl.keystore.type", "PEM"), ("ssl.keystore.location", &own("keystore.pem"))]);
        self.write(&format!("{name}.properties"), &(self.trust_properties() + &java), Mode::Public)?;
        let librdkafka = format!(
            "security.protocol=SSL\nssl.ca.location={}\nssl.certificate.location={}\nssl.key.location={}\n",
            files::absolute(&self.path.join(CERTIFICATE)),
            own("crt"),
            own("key")
        );
        self.write(&format!("{name}.librdkafka.properties"), &librdkafka, Mode::Public)
    }

    fn trust_properties(&self) -> String {
        properties::text(&[
            ("security.protocol", "SSL"),
            ("ssl.truststore.type", "PEM"),
            ("ssl.truststore.location", &files::absolute(&self.path.join(CERTIFICATE))),
        ])
    }

    fn write(&self, name: &str, text: &str, mode: Mode) -> Result<(), Failure> {
        files::write(&self.path.join(name), text, mode)
    }
}

/// The certificates that an authority has issued, oldest first, and those that it has revoked.
#[derive(Default)]
pub(super) struct History {
    pub(super) issued: Vec<Description>,
    pub(super) revoked: Vec<Revocation>,
}

impl History {
    pub(super) fn read(directory: &Path) -> Result<History, Failure> {
        let (issued, list) = (describe(&directory.join(ISSUED))?, directory.join(REVOKED));
        Ok(History { issued, revoked: authority::revocations(&read(&list)?).map_err(unusable(&list))? })
    }

    /// Returns the newest certificate of each subject.
    pub(super) fn current(&self) -> impl Iterator<Item = &Description> {
        self.issued.iter().filter(|issued| self.newest(&issued.subject.name) == Some(*issued))
    }

    pub(super) fn newest(&self, name: &str) -> Option<&Description> {
        self.issued.iter().rfind(|issued| issued.subject.name == name)
    }

    pub(super) fn is_revoked(&self, certificate: &Description) -> bool {
        self.revoked.iter().any(|revoked| revoked.serial == certificate.serial)
    }
}

pub(super) fn describe(file: &Path) -> Result<Vec<Description>, Failure> {
    authority::describe(&read(file)?).map_err(unusable(file))
}

/// Returns the names of the files that `add` writes for a subject.
pub(super) fn files_of(subject: &Subject) -> Vec<String> {
    let extensions: &[&str] = match subject.role {
        Role::Client => &["crt", "key", "keystore.pem", "properties", "librdkafka.properties"],
        Role::Node | Role::Authority => &["crt", "key"],
    };
    extensions.iter().map(|extension| format!("{}.{extension}", subject.name)).collect()
}

fn distinct_files(subjects: &[Subject]) -> Result<Vec<String>, Failure> {
    let names: Vec<String> = subjects.iter().flat_map(files_of).collect();
    // Some file systems ignore case.
    let mut taken = BTreeSet::from(OWN_FILES.map(str::to_owned));
    let Some(twice) = names.iter().find(|name| !taken.insert(name.to_lowercase())) else { return Ok(names) };
    let problem = Problem::error(Code::Argument, format!("two files would be named {twice}"))
        .fix("give each node and client its own name, other than `ca` and `client`");
    Err(Failure::new(problem, Exit::Usage))
}

fn lock(path: &Path) -> Result<File, Failure> {
    File::open(path).and_then(|file| file.lock().map(|()| file)).map_err(|error| files::unwritable(path, &error))
}

pub(crate) fn read(path: &Path) -> Result<String, Failure> {
    fs::read(path).map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).map_err(|error| {
        let problem = Problem::error(Code::File, format!("cannot read {}", path.display()))
            .why(error.to_string())
            .fix("check the path and its permissions; name the directory that `certs create` wrote");
        Failure::new(problem, if error.kind() == ErrorKind::NotFound { Exit::NotFound } else { Exit::Failed })
    })
}

fn unusable(path: &Path) -> impl Fn(AuthorityError) -> Failure {
    move |error| {
        let problem = Problem::error(Code::File, format!("cannot use {}", path.display()))
            .why(error.to_string())
            .fix("restore it from a copy, or create a new authority: chronik-server certs create --dir DIR");
        Failure::new(problem, Exit::Failed)
    }
}
