//! Errors and warnings about configuration, in three parts: what is wrong and where, why it matters, and the fix.

use std::fmt;

/// An error or a warning for the user: what is wrong, where, why, and how to fix it.
#[derive(Clone, Debug)]
pub struct Problem {
    /// Printed as `CHK0101`, for example.
    pub code: Code,
    /// Error or warning.
    pub severity: Severity,
    /// The problem, in one line without a full stop.
    pub what: String,
    /// The sources of the offending values.
    pub places: Vec<Place>,
    /// The consequence; empty if `what` is enough.
    pub why: String,
    /// The remedy; may be empty.
    pub fix: String,
}

/// An error stops the command, and a warning does not.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Severity {
    Warning,
    Error,
}

/// The place where an offending value was written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Place {
    File(FilePlace),
    /// A flag or a variable, as the user would write it.
    Given(String),
}

/// A span of one line in a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FilePlace {
    /// The file's path, as the user gave it.
    pub file: String,
    /// Counted from 1.
    pub line: usize,
    /// In characters, counted from 1.
    pub(crate) column: usize,
    /// Characters of `source_line` before it.
    pub(crate) indent: usize,
    /// Of a long line a part.
    pub(crate) source_line: String,
    /// Characters to underline, at least 1.
    pub(crate) width: usize,
    /// A word beside the underline; may be empty.
    pub(crate) label: String,
}

/// Stable numbers in ascending order, one for each cause. `docs/operate/troubleshooting.md` has the causes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Code {
    Syntax = 101,
    Unreadable = 102,
    WrongType = 103,
    MissingUnit = 104,
    OutOfRange = 105,
    Malformed = 106,
    UnknownKey = 107,
    UnknownVariable = 108,
    EmptyValue = 109,
    GivenTwice = 110,
    AdvertisedAddress = 111,
    ListenAddress = 112,
    Contradiction = 113,
    ExposedSecret = 114,
    Missing = 115,
    SecretArgument = 116,
    KafkaSetting = 117,
    KafkaSettingRefused = 118,
    Cluster = 201,
    NodeNotListed = 203,
    DuplicateNode = 204,
    PortConflict = 205,
    SharedAddress = 206,
    Replicas = 207,
    BrokenPeers = 208,
    NodeIdUnknown = 209,
    InSyncReplicas = 210,
    OldName = 301,
    OldNameRefused = 302,
    NodeIdAlone = 303,
    Start = 401,
    Denied = 402,
    Listen = 403,
    DirectoryInUse = 404,
    OtherDirectory = 405,
    Disk = 406,
    Damaged = 407,
    NoDataDirectory = 408,
    SystemLimit = 409,
    WalDirectory = 410,
    KafkaDirectory = 411,
    Unreachable = 501,
    NoTopic = 502,
    Refused = 503,
    Broken = 504,
    Load = 505,
    Unconfirmed = 506,
    Data = 507,
    Argument = 508,
    File = 509,
    Login = 510,
    Output = 511,
    FileExists = 512,
    SafetyCheck = 513,
    Forbidden = 514,
    NoLeader = 515,
    Store = 601,
    Backup = 602,
    BackupFailed = 603,
}

#[cfg(test)]
impl Code {
    pub(crate) const ALL: &[Code] = &[
        Code::Syntax,
        Code::Unreadable,
        Code::WrongType,
        Code::MissingUnit,
        Code::OutOfRange,
        Code::Malformed,
        Code::UnknownKey,
        Code::UnknownVariable,
        Code::EmptyValue,
        Code::GivenTwice,
        Code::AdvertisedAddress,
        Code::ListenAddress,
        Code::Contradiction,
        Code::ExposedSecret,
        Code::Missing,
        Code::SecretArgument,
        Code::KafkaSetting,
        Code::KafkaSettingRefused,
        Code::Cluster,
        Code::NodeNotListed,
        Code::DuplicateNode,
        Code::PortConflict,
        Code::SharedAddress,
        Code::Replicas,
        Code::BrokenPeers,
        Code::NodeIdUnknown,
        Code::InSyncReplicas,
        Code::OldName,
        Code::OldNameRefused,
        Code::NodeIdAlone,
        Code::Start,
        Code::Denied,
        Code::Listen,
        Code::DirectoryInUse,
        Code::OtherDirectory,
        Code::Disk,
        Code::Damaged,
        Code::NoDataDirectory,
        Code::SystemLimit,
        Code::WalDirectory,
        Code::KafkaDirectory,
        Code::Unreachable,
        Code::NoTopic,
        Code::Refused,
        Code::Broken,
        Code::Load,
        Code::Unconfirmed,
        Code::Data,
        Code::Argument,
        Code::File,
        Code::Login,
        Code::Output,
        Code::FileExists,
        Code::SafetyCheck,
        Code::Forbidden,
        Code::NoLeader,
        Code::Store,
        Code::Backup,
        Code::BackupFailed,
    ];
}

impl Problem {
    /// Creates an error.
    pub fn error(code: Code, what: impl Into<String>) -> Problem {
        Problem {
            code,
            severity: Severity::Error,
            what: what.into(),
            places: Vec::new(),
            why: String::new(),
            fix: String::new(),
        }
    }

    /// Creates a warning.
    pub fn warning(code: Code, what: impl Into<String>) -> Problem {
        Problem { severity: Severity::Warning, ..Problem::error(code, what) }
    }

    /// Adds a place.
    pub fn at(mut self, place: Place) -> Problem {
        self.places.push(place);
        self
    }

    /// Sets the reason.
    pub fn why(mut self, why: impl Into<String>) -> Problem {
        self.why = why.into();
        self
    }

    /// Sets the remedy.
    pub fn fix(mut self, fix: impl Into<String>) -> Problem {
        self.fix = fix.into();
        self
    }
}

impl Place {
    /// A value from the environment.
    pub(crate) fn variable(name: &str, value: &str) -> Place {
        Place::Given(format!("environment: {}", without_secret(&format!("{name}={value}"))))
    }

    /// Returns the place of a value on the command line.
    pub fn flag(flag: &str, value: &str) -> Place {
        Place::Given(format!("command line: {flag} {value}").trim_end().to_owned())
    }
}

/// Cuts off a line or a variable after the `=` that follows the name of a secret. No setting takes a secret, but
/// operators try such names, and copy them from Kafka's configuration.
pub(crate) fn without_secret(assignment: &str) -> String {
    const NAMES: [&str; 6] = ["password", "secret", "token", "jaas", "keystore.key", "keystore_key"];
    let assignment = &without_login(assignment);
    let lower = assignment.to_ascii_lowercase();
    let name = NAMES.iter().filter_map(|name| lower.find(name)).min();
    match name.and_then(|start| lower[start..].find('=').map(|length| start + length)) {
        Some(equals) => format!("{}=[hidden]", &assignment[..equals]),
        None => assignment.to_owned(),
    }
}

/// Hides the user and the password of URLs. A password may hold any character, so the hidden part ends at the last `@`.
pub(crate) fn without_login(assignment: &str) -> String {
    let Some((login, rest)) = assignment.rsplit_once('@') else { return assignment.to_owned() };
    let is_url = |equals: &usize| login[..*equals].trim_end().to_ascii_lowercase().ends_with("url");
    let start = login.find("://").map(|scheme| scheme + 3).or_else(|| Some(login.find('=').filter(is_url)? + 1));
    start.map_or_else(|| assignment.to_owned(), |start| format!("{}[hidden]@{rest}", &login[..start]))
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let word = match self.severity {
            Severity::Warning => "warning",
            Severity::Error => "error",
        };
        writeln!(f, "{word}[CHK{:04}]: {}", self.code as u16, self.what)?;
        let gutter = self.gutter();
        for place in &self.places {
            match place {
                Place::Given(given) => writeln!(f, "{:gutter$}--> {given}", "")?,
                Place::File(place) => place.render(f, gutter)?,
            }
        }
        for (label, text) in [("why", &self.why), ("fix", &self.fix)] {
            if !text.is_empty() {
                writeln!(f, "{label}   {}", text.replace('\n', "\n      "))?;
            }
        }
        Ok(())
    }
}

impl Problem {
    /// Room for the line numbers of all places, so that their bars stand in one column.
    fn gutter(&self) -> usize {
        let digits = |place: &Place| match place {
            Place::File(place) => place.line.to_string().len(),
            Place::Given(_) => 1,
        };
        self.places.iter().map(digits).max().unwrap_or(1).max(2)
    }
}

impl FilePlace {
    fn render(&self, f: &mut fmt::Formatter<'_>, gutter: usize) -> fmt::Result {
        writeln!(f, "{:gutter$}--> {}:{}:{}", "", self.file, self.line, self.column)?;
        writeln!(f, "{:gutter$} |", "")?;
        writeln!(f, "{:>gutter$} | {}", self.line, self.source_line)?;
        let indent = self.indent;
        let underline = "^".repeat(self.width.max(1));
        writeln!(f, "{}", format!("{:gutter$} | {:indent$}{underline} {}", "", "", self.label).trim_end())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_problem_points_at_its_line_and_names_the_fix() {
        let place = FilePlace {
            file: "chronik.toml".to_owned(),
            line: 14,
            column: 7,
            indent: 6,
            source_line: "[node.advertize]".to_owned(),
            width: 9,
            label: "did you mean `advertise`?".to_owned(),
        };
        let problem = Problem::error(Code::UnknownKey, "unknown key `advertize`")
            .at(Place::File(place))
            .why("its value decides what clients are told")
            .fix("rename it");
        let expected = "\
error[CHK0107]: unknown key `advertize`
  --> chronik.toml:14:7
   |
14 | [node.advertize]
   |       ^^^^^^^^^ did you mean `advertise`?
why   its value decides what clients are told
fix   rename it
";
        assert_eq!(problem.to_string(), expected);
    }
}
