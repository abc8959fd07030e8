//! From `security.protocol` and the `sasl.*` properties of Java and librdkafka to the login of a client. No error
//! quotes a value: a misplaced backslash can join a password to any of them.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use chronik_client::{Sasl, Security};
use chronik_config::{Code, Problem, exposed_secret, jaas};
use chronik_security::oauth::{ClientCredentials, TokenSource};
use chronik_security::sasl::Mechanism;
use chronik_security::{Protocol, Secret};
use chronik_units::suggest::closest;

use super::{Properties, tls};

pub(crate) const PROTOCOL: &str = "security.protocol";
pub(crate) const MECHANISM: &str = "sasl.mechanism";
const TOKEN_URL: &str = "sasl.oauthbearer.token.endpoint.url";
const CLIENT_ID: &[&str] = &["sasl.oauthbearer.client.credentials.client.id", "sasl.oauthbearer.client.id"];
const CLIENT_SECRET: &[&str] = &["sasl.oauthbearer.client.credentials.client.secret", "sasl.oauthbearer.client.secret"];

pub(super) fn of(properties: &Properties) -> Result<Security, Problem> {
    let protocol = one_of(properties, &[PROTOCOL], Protocol::NAMES)?.and_then(Protocol::from_name).unwrap_or_default();
    Ok(Security {
        tls: protocol.has_tls().then(|| tls::config(properties)).transpose()?,
        sasl: protocol.has_sasl().then(|| sasl(properties).map(Arc::new)).transpose()?,
    })
}

/// Whether any property is about TLS or SASL.
pub(super) fn is_configured(properties: &Properties) -> bool {
    properties.names().any(|name| name == PROTOCOL || name.starts_with("ssl.") || name.starts_with("sasl."))
}

/// Names secrets that other users of the machine can read, and credentials without a protocol.
pub(super) fn warnings(properties: &Properties, file: Option<&Path>) -> Vec<Problem> {
    let secrets = properties.names().filter(|name| properties.value(name).is_some_and(|value| is_secret(name, value)));
    let (in_arguments, in_file): (Vec<_>, Vec<_>) = secrets.partition(|name| properties.is_argument(name));
    let token_file = properties.value(TOKEN_URL).and_then(|url| url.strip_prefix("file:")).map(Path::new);
    let files = [file.filter(|_| !in_file.is_empty()), tls::key_file(properties), token_file].into_iter().flatten();
    let listed = in_arguments.iter().map(|name| {
        Problem::warning(Code::SecretArgument, format!("-X {name} shows a secret in the list of processes"))
            .fix("write it into a file for --client-config")
    });
    let unused = (is_configured(properties) && properties.value(PROTOCOL).is_none()).then(|| {
        Problem::warning(Code::Contradiction, format!("ssl.* and sasl.* properties have no effect without {PROTOCOL}"))
            .fix(format!("set {PROTOCOL} to SSL, SASL_SSL or SASL_PLAINTEXT"))
    });
    files.filter_map(exposed_secret).chain(listed).chain(unused).collect()
}

fn is_secret(name: &str, value: &str) -> bool {
    let text = if name == jaas::PROPERTY { value } else { name }.to_lowercase();
    text.contains("password") || text.contains("secret") || value.contains("PRIVATE KEY")
}

/// The properties, and the options in `sasl.jaas.config`.
struct Given<'a>(&'a Properties, BTreeMap<String, String>);

impl Given<'_> {
    fn value(&self, properties: &[&'static str], option: &str) -> Option<&str> {
        let option = self.1.get(option).map(String::as_str).filter(|value| !value.is_empty());
        self.0.first(properties).map(|(_, value)| value).or(option)
    }
}

fn sasl(properties: &Properties) -> Result<Sasl, Problem> {
    let mechanism = one_of(properties, &[MECHANISM, "sasl.mechanisms"], Mechanism::NAMES)?;
    let mechanism = mechanism.and_then(Mechanism::from_name).ok_or_else(|| {
        Problem::error(Code::Missing, format!("{MECHANISM} is missing"))
            .why("Kafka's default is GSSAPI (Kerberos), which this program does not support")
            .fix(format!("set it to one of {}", Mechanism::NAMES.join(", ")))
    })?;
    let options = properties.value(jaas::PROPERTY).map_or(Some(BTreeMap::new()), jaas::options).ok_or_else(|| {
        let problem = Problem::error(Code::Malformed, format!("{} is malformed", jaas::PROPERTY))
            .why("values need straight quotes, and a continued line needs a backslash as its last character")
            .fix(format!("write: {}", jaas::scram("NAME", "PASSWORD").1));
        properties.at(jaas::PROPERTY, problem)
    })?;
    let given = Given(properties, options);
    let account = given.value(&["sasl.username"], "username").zip(given.value(&["sasl.password"], "password"));
    match (mechanism, account.map(|(user, password)| (user, Secret::new(password)))) {
        (Mechanism::OauthBearer, _) => oauth(&given),
        (Mechanism::Plain, Some((user, password))) => Ok(Sasl::Plain { user: user.to_owned(), password }),
        (Mechanism::Scram(hash), Some((user, password))) => Ok(Sasl::scram(hash, user, password)),
        (_, None) => Err(Problem::error(Code::Missing, format!("{} needs a user and a password", mechanism.name()))
            .fix("set sasl.username and sasl.password, or `username` and `password` in sasl.jaas.config")),
    }
}

fn oauth(given: &Given<'_>) -> Result<Sasl, Problem> {
    let Given(properties, options) = given;
    let credentials = ClientCredentials {
        id: given.value(CLIENT_ID, "clientId").unwrap_or_default().to_owned(),
        secret: Secret::new(given.value(CLIENT_SECRET, "clientSecret").unwrap_or_default()),
        scope: given.value(&["sasl.oauthbearer.scope"], "scope").map(str::to_owned),
        trust: tls::trust(properties, &["https.ca.pem", "https.ca.location"])?,
    };
    let source = properties.value(TOKEN_URL).ok_or("it is not set").and_then(|url| TokenSource::new(url, credentials));
    let source = source.map_err(|why| {
        let problem = Problem::error(Code::Malformed, format!("OAUTHBEARER cannot use {TOKEN_URL}")).why(why).fix(
            "set it to file:///PATH of a token, or to the token endpoint of the identity provider, together with \
             sasl.oauthbearer.client.id and sasl.oauthbearer.client.secret",
        );
        properties.at(TOKEN_URL, problem)
    })?;
    let listed = properties.list("sasl.oauthbearer.extensions");
    let of_java = options.iter().filter_map(|(name, value)| Some((name.strip_prefix("extension_")?, value.as_str())));
    let extensions = listed.iter().filter_map(|pair| pair.split_once('=')).chain(of_java);
    let extensions = extensions.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    Ok(Sasl::OauthBearer { source: Box::new(source), extensions })
}

/// Returns the choice that a property names, in any case.
fn one_of(
    properties: &Properties,
    names: &[&'static str],
    choices: [&'static str; 4],
) -> Result<Option<&'static str>, Problem> {
    let Some((name, value)) = properties.first(names) else { return Ok(None) };
    choices.into_iter().find(|choice| choice.eq_ignore_ascii_case(value)).map(Some).ok_or_else(|| {
        let fix = match closest(&value.to_uppercase(), choices.into_iter()) {
            _ if value.contains(['"', '\'', '#']) => "remove quotes and comments: they are part of a value".to_owned(),
            Some(nearest) => format!("did you mean `{nearest}`?"),
            None => "write one of them".to_owned(),
        };
        let what = format!("{name} is none of {}", choices.join(", "));
        properties.at(name, Problem::error(Code::OutOfRange, what).fix(fix))
    })
}
