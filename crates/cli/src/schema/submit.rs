//! `schema register` and `schema check`.

use chronik_config::{Code, Problem};
use serde_json::{Value as Json, json};

use super::arguments::{CheckArguments, RegisterArguments};
use super::file::SchemaFile;
use crate::arguments::Output;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::http_client::{Method, segment};
use crate::print::{self, harmless};
use crate::schema_client::{Answer, Registry, SUBJECT_NOT_FOUND};
use crate::text::escaped;

const INVALID_SCHEMA: &str = "Invalid schema";

/// A schema on its way to a subject.
struct Submission<'a> {
    arguments: &'a RegisterArguments,
    file: &'a SchemaFile,
    registry: &'a Registry,
    /// The subject, encoded for a path.
    subject: String,
}

/// The verbose messages of a refusal, taken apart.
#[derive(Default)]
struct Objections {
    reasons: Vec<String>,
    old_version: Option<u32>,
    level: Option<String>,
}

pub(super) async fn register(
    arguments: &RegisterArguments,
    file: &SchemaFile,
    registry: &Registry,
) -> Result<Exit, Failure> {
    let submission = Submission { arguments, file, registry, subject: segment(&arguments.subject) };
    let (version, result) = match submission.look_up().await? {
        Ok(version) => (version, "unchanged"),
        Err(_) => (submission.register().await?, "registered"),
    };
    let row = json!({
        "subject": arguments.subject,
        "version": version["version"],
        "id": registry.id(&version)?,
        "type": file.format.name(),
    });
    let columns = [("SUBJECT", "subject"), ("VERSION", "version"), ("ID", "id"), ("TYPE", "type")];
    Ok(crate::listing::finish(&columns, vec![(row, Ok(result))], arguments.common.output.output))
}

pub(super) async fn check(arguments: &CheckArguments, file: &SchemaFile, registry: &Registry) -> Result<Exit, Failure> {
    let CheckArguments { schema, version, must_exist } = arguments;
    let submission = Submission { arguments: schema, file, registry, subject: segment(&schema.subject) };
    let (is_new_subject, registered) = match submission.look_up().await? {
        Ok(found) => (false, found["version"].as_u64()),
        Err(refusal) if refusal.code != Some(SUBJECT_NOT_FOUND) => (false, None),
        Err(refusal) if *must_exist => return Err(refusal.failure),
        Err(_) => (true, None),
    };
    // `register` accepts a schema that the subject has, whatever the later versions are.
    let objections = if registered.is_some() && version.is_none() { None } else { submission.test(*version).await? };
    let is_accepted = objections.is_none() && (registered.is_none() || version.is_some());
    let is_compared = objections.is_some()
        || (is_accepted && !is_new_subject && submission.setting("config").await?["compatibilityLevel"] != "NONE");
    if is_accepted && version.is_none() {
        submission.check_mode().await?;
    }
    let (name, subject) = (&file.name, escaped(&schema.subject));
    match (schema.common.output.output, &objections) {
        (Output::Table, Some(_)) => {}
        (Output::Table, None) => print::out(&match (version, registered) {
            _ if is_accepted && !is_new_subject && !is_compared => {
                format!("{name} is valid, and was not compared: subject `{subject}` has the level NONE\n")
            }
            (Some(number), _) => format!("{name} is compatible with version {number} of subject `{subject}`\n"),
            (None, Some(number)) => format!("{name} is version {number} of subject `{subject}`\n"),
            _ if is_new_subject => format!("{name} is valid; subject `{subject}` does not exist yet\n"),
            _ => format!("{name} is compatible with subject `{subject}`\n"),
        }),
        (output, _) => {
            let none = Objections::default();
            let Objections { reasons, old_version, .. } = objections.as_ref().unwrap_or(&none);
            let document = json!({
                "subject": schema.subject,
                "is_compatible": objections.is_none(),
            "is_compared": is_compared,
                "is_new_subject": is_new_subject,
                "registered_version": registered,
                "incompatible_version": old_version,
                "reasons": reasons,
            });
            print::document(&document, output);
        }
    }
    objections.map_or(Ok(Exit::Done), |objections| Err(submission.incompatible(&objections)))
}

impl Submission<'_> {
    /// Returns the version that has the schema. The only refusal is that there is none.
    async fn look_up(&self) -> Result<Answer, Failure> {
        match self.post(&format!("/subjects/{}", self.subject)).await? {
            Err(refusal) if !refusal.is_absence() => Err(self.naming_the_file(refusal.failure)),
            answer => Ok(answer),
        }
    }

    async fn register(&self) -> Result<Json, Failure> {
        match self.post(&format!("/subjects/{}/versions", self.subject)).await? {
            Ok(version) if version["version"].is_number() => Ok(version),
            // Older registries answer with the id alone.
            Ok(id) => Ok(self.look_up().await?.unwrap_or(id)),
            Err(refusal) if refusal.status == 409 => {
                Err(self.test(None).await?.map_or(refusal.failure, |objections| self.incompatible(&objections)))
            }
            Err(refusal) => Err(self.naming_the_file(refusal.failure)),
        }
    }

    /// Returns none for a compatible schema, and fails for an invalid one.
    async fn test(&self, version: Option<u32>) -> Result<Option<Objections>, Failure> {
        let version = version.map(|number| format!("/{number}")).unwrap_or_default();
        let path = format!("/compatibility/subjects/{}/versions{version}", self.subject);
        let verdict = self.post(&path).await?.map_err(|refusal| self.naming_the_file(refusal.failure))?;
        let messages: Vec<&str> =
            verdict["messages"].as_array().into_iter().flatten().filter_map(Json::as_str).collect();
        match (verdict["is_compatible"].as_bool(), messages.as_slice()) {
            (None, _) => Err(self.registry.malformed("a verdict")),
            (Some(true), _) => Ok(None),
            // A verbose verdict has one message for an invalid schema. Only the brief one has an error code for it.
            (_, [_]) => match self.send(&path, false).await? {
                Err(refusal) => Err(self.naming_the_file(refusal.failure)),
                Ok(_) => Ok(Some(Objections::of(&messages))),
            },
            _ => Ok(Some(Objections::of(&messages))),
        }
    }

    /// Fails if the subject takes no new version, whatever its schema.
    async fn check_mode(&self) -> Result<(), Failure> {
        let setting = self.setting("mode").await?;
        let Some(mode @ ("READONLY" | "READONLY_OVERRIDE" | "IMPORT")) = setting["mode"].as_str() else {
            return Ok(());
        };
        let what = format!(
            "subject `{}` has the mode {mode}, and would refuse {}",
            escaped(&self.arguments.subject),
            self.file.name
        );
        let fix = "set the mode to READWRITE; to compare with a version in any mode, give --version";
        Err(Failure::new(Problem::error(Code::SafetyCheck, what).fix(fix), Exit::Refused))
    }

    /// Returns the `config` or the `mode` in effect; null if the registry does not serve it.
    async fn setting(&self, kind: &str) -> Result<Json, Failure> {
        match self.registry.ask(Method::GET, &format!("/{kind}/{}?defaultToGlobal=true", self.subject), None).await? {
            Err(refusal) if matches!(refusal.status, 404 | 405 | 501) => Ok(Json::Null),
            answer => answer.map_err(|refusal| refusal.failure),
        }
    }

    async fn post(&self, path: &str) -> Result<Answer, Failure> {
        self.send(path, true).await
    }

    async fn send(&self, path: &str, is_verbose: bool) -> Result<Answer, Failure> {
        let Submission { arguments, file, .. } = self;
        let body = json!({ "schema": file.text, "schemaType": file.format.name(), "references": arguments.reference });
        let path = format!("{path}?normalize={}&verbose={is_verbose}", arguments.normalize);
        self.registry.ask(Method::POST, &path, Some(&body)).await
    }

    fn naming_the_file(&self, mut failure: Failure) -> Failure {
        if let Some(cause) = failure.problem.what.strip_prefix(INVALID_SCHEMA) {
            let SchemaFile { name, format, .. } = self.file;
            let problem = Problem::error(Code::Data, format!("{name} is not a valid {format} schema"))
                .why(cause.trim_start_matches([':', ' ']))
                .fix("correct the file; name each schema that it uses with --reference, and another type with --type");
            failure = Failure::new(problem, failure.exit);
        }
        failure
    }

    fn incompatible(&self, Objections { reasons, old_version, level }: &Objections) -> Failure {
        let version = old_version.map(|number| format!("version {number} of ")).unwrap_or_default();
        let level = level.as_ref().map(|level| format!(" ({})", harmless(level))).unwrap_or_default();
        let (name, subject) = (&self.file.name, escaped(&self.arguments.subject));
        let reasons: Vec<String> = reasons.iter().map(|reason| harmless(reason)).collect();
        let problem = Problem::error(
            Code::SafetyCheck,
            format!("{name} is incompatible with {version}subject `{subject}`{level}"),
        )
        .why(reasons.join("\n"))
        .fix("change the schema, or the compatibility level of the subject");
        Failure::new(problem, Exit::Refused)
    }
}

impl Objections {
    /// Confluent's messages look like JSON, but are not. One in another form is kept as it is.
    fn of(messages: &[&str]) -> Objections {
        let mut objections = Objections::default();
        for message in messages {
            let inner = message.strip_prefix('{').and_then(|rest| rest.strip_suffix('}')).unwrap_or(message);
            if let Some(number) = inner.strip_prefix("oldSchemaVersion: ") {
                objections.old_version = number.parse().ok();
            } else if inner.starts_with("validateFields: ") {
                objections.level = inner.rsplit('\'').nth(1).map(str::to_owned);
            } else if !inner.starts_with("oldSchema: ") {
                objections.reasons.push(reason(inner).unwrap_or_else(|| (*message).to_owned()));
            }
        }
        objections
    }
}

/// Turns `errorType:'A', description:'B', additionalInfo:'C'` into `A: B: C`.
fn reason(fields: &str) -> Option<String> {
    let (kind, rest) = fields.strip_prefix("errorType:'")?.strip_suffix('\'')?.split_once("', description:'")?;
    Some(format!("{kind}: {}", rest.replacen("', additionalInfo:'", ": ", 1)))
}
