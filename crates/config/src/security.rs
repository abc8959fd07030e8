//! From the keys of `[security]`, `[tls]`, `[sasl]` and `[oauth]` to the broker's settings, and the check of their files.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use chronik_runtime::config::Config;
use chronik_runtime::config::security::{DEFAULT_LISTENER, SecurityConfig};
use chronik_security::oauth::{KeySource, OauthConfig};
use chronik_security::principal_rules::PrincipalRules;
use chronik_security::sasl::Mechanism;
use chronik_security::tls::{Certificates, ClientCertificates, TlsFiles};
use chronik_security::{Protocol, Secret};

use crate::node_security;
use crate::problem::{Code, Problem};
use crate::schema::{Key, security as keys};
use crate::secret_file::{exposed_secret, unusable_file};
use crate::settings::{Listener, Settings, invalid, text};
use crate::value::{Value, listed};

/// The keys that a named listener can override.
pub(crate) struct ListenerKeys<'a> {
    pub(crate) settings: &'a Settings,
    pub(crate) listener: Option<&'a Listener>,
}

impl ListenerKeys<'_> {
    pub(crate) fn protocol(&self) -> Protocol {
        self.text(&keys::PROTOCOL).and_then(|name| Protocol::from_name(&name)).expect("the schema has only these names")
    }

    pub(crate) fn files(&self) -> Option<TlsFiles> {
        let path = |key| self.text(key).map(PathBuf::from);
        Some(TlsFiles {
            cert_file: path(&keys::CERT_FILE)?,
            key_file: path(&keys::KEY_FILE).or(path(&keys::CERT_FILE))?,
            ca_file: path(&keys::CA_FILE),
            crl_file: path(&keys::CRL_FILE),
            key_password_file: path(&keys::KEY_PASSWORD_FILE),
            keystore_password_file: path(&keys::KEYSTORE_PASSWORD_FILE),
            truststore_password_file: path(&keys::TRUSTSTORE_PASSWORD_FILE),
            inline: self.settings.translated.secrets.clone(),
        })
    }

    pub(crate) fn client_certificates(&self) -> ClientCertificates {
        match self.text(&keys::CLIENT_CERTIFICATES).as_deref() {
            Some("none") => ClientCertificates::None,
            Some("requested") => ClientCertificates::Requested,
            _ => ClientCertificates::Required,
        }
    }

    pub(crate) fn mechanisms(&self) -> Vec<Mechanism> {
        match self.text(&keys::MECHANISMS) {
            Some(names) => listed(&names).filter_map(Mechanism::from_name).collect(),
            None => Mechanism::ALL.to_vec(),
        }
    }

    /// Returns a list of users, if it is set.
    pub(crate) fn users(&self, key: &Key) -> Option<Vec<String>> {
        let own = self.listener.and_then(|listener| listener.field(key.name)).map(|it| &it.value);
        own.or(self.settings.entry(key).value.as_ref()).map(|names| names.items(|_| true))
    }

    fn text(&self, key: &Key) -> Option<String> {
        self.listener.and_then(|listener| listener.text(key.name)).or_else(|| text(self.settings, key))
    }
}

/// Returns the settings without the named listeners and without the contents of files.
pub(crate) fn config(settings: &Settings, problems: &mut Vec<Problem>) -> SecurityConfig {
    let own = ListenerKeys { settings, listener: None };
    let is_true = |key| settings.entry(key).value == Some(Value::Boolean(true));
    let principal_rules = PrincipalRules::parse(settings.text(&keys::PRINCIPAL_RULES)).unwrap_or_else(|error| {
        let fix = "write rules such as 'RULE:^CN=([^,]+).*$/$1/,DEFAULT'";
        problems.push(invalid(settings, &keys::PRINCIPAL_RULES, &error.to_string()).fix(fix));
        PrincipalRules::default()
    });
    let needs = [
        (&keys::ADMIN_USER, &keys::ADMIN_PASSWORD_FILE),
        (&keys::ADMIN_PASSWORD_FILE, &keys::ADMIN_USER),
        (&keys::ISSUER, &keys::JWKS),
        (&keys::AUDIENCE, &keys::JWKS),
        (&keys::GROUPS_CLAIM, &keys::JWKS),
        (&crate::schema::api::CLIENT_ID, &keys::ISSUER),
        (&crate::schema::api::CLIENT_SECRET_FILE, &crate::schema::api::CLIENT_ID),
        (&crate::schema::api::SCOPE, &crate::schema::api::CLIENT_ID),
    ];
    for (key, needed) in
        needs.iter().filter(|(key, needed)| text(settings, key).is_some() && text(settings, needed).is_none())
    {
        let problem = invalid(settings, key, &format!("it needs `{}`", needed.path()));
        problems.push(problem.fix(format!("set `{}` in [{}], or remove `{}`", needed.name, needed.table, key.name)));
    }
    SecurityConfig {
        protocol: own.protocol(),
        tls: own.files(),
        client_certificates: own.client_certificates(),
        listeners: Vec::new(),
        principal_rules,
        reserved_user: crate::acl::reserved_user(settings),
        mechanisms: own.mechanisms(),
        allowed_users: own.users(&keys::ALLOWED_USERS),
        plain_users: own.users(&keys::PLAIN_USERS),
        scram_sha_256_users: own.users(&keys::SCRAM_SHA_256_USERS),
        scram_sha_512_users: own.users(&keys::SCRAM_SHA_512_USERS),
        allows_plain_without_tls: is_true(&keys::PLAIN_WITHOUT_TLS),
        session_max_ms: settings.delay_ms(&keys::SESSION_MAX),
        admin: None,
        admin_password_file: None,
        users: Default::default(),
        ignores_stored_acls: crate::acl::is_disabled_explicitly(settings),
        has_audit_trail: is_true(&crate::schema::audit::ENABLED),
        audit_file: settings.entry(&crate::schema::audit::FILE).value.as_ref().map(|path| path.to_string().into()),
        oauth: oauth(settings, problems),
        nodes: node_security::nodes(settings, own.files(), problems),
        http: node_security::http(settings, problems),
        is_insecure: is_true(&keys::INSECURE),
    }
}

fn oauth(settings: &Settings, problems: &mut Vec<Problem>) -> Option<OauthConfig> {
    let refuse =
        |why| problems.push(invalid(settings, &keys::JWKS, why).fix("give an https URL or the path of a file"));
    let jwks = KeySource::parse(&text(settings, &keys::JWKS)?).map_err(refuse).ok()?;
    let issuers = node_security::issuers(settings);
    if issuers.is_empty() {
        let why = "a provider may sign the tokens of other tenants with the same keys, and their users can then log in";
        let problem = Problem::warning(Code::Contradiction, "the node accepts tokens of every issuer");
        problems.push(problem.why(why).fix("set `issuer` in [oauth], or `sasl.oauthbearer.expected.issuer`"));
    }
    Some(OauthConfig {
        jwks,
        issuers,
        audiences: settings.entry(&keys::AUDIENCE).value.iter().flat_map(|value| value.items(|_| true)).collect(),
        subject_claim: settings.text(&keys::SUBJECT_CLAIM).to_owned(),
        groups_claim: text(settings, &keys::GROUPS_CLAIM),
    })
}

/// Finds listeners that lack something for their protocol.
pub(crate) fn check_listeners(broker: &Config, problems: &mut Vec<Problem>) {
    let secured = broker.listeners().into_iter().filter(|listener| listener.protocol != Protocol::Plaintext);
    let with_logins = Vec::from_iter(secured.map(|listener| listener.name));
    for name in broker.security.http.login_listeners.iter().filter(|name| !with_logins.contains(name)) {
        let what = format!("`http.login_listeners` names {name:?}, which is no listener with SASL or TLS");
        problems.push(Problem::error(Code::Contradiction, what).fix(format!("choose among {with_logins:?}")));
    }
    for listener in broker.listeners() {
        let (name, protocol) =
            (if listener.name == DEFAULT_LISTENER { "kafka" } else { &listener.name }, listener.protocol);
        let lacks = |what| {
            Problem::error(
                Code::Contradiction,
                format!("listener `{name}` uses {}, but has no {what}", protocol.name()),
            )
        };
        if protocol.has_tls() && listener.tls.is_none() {
            let fix = "set `cert_file` and `key_file` in [tls]; `chronik-server certs create` makes these files";
            problems.push(lacks("certificate").fix(fix));
        }
        if protocol.has_sasl() && broker.security.mechanisms_of(&listener).is_empty() {
            let why = "PLAIN needs TLS or `sasl.allow_plain_without_tls = true`, and OAUTHBEARER needs `oauth.jwks`";
            problems.push(lacks("mechanism").why(why).fix("set these keys, or add SCRAM-SHA-256 to `sasl.mechanisms`"));
        }
    }
}

/// Reads the administrator's password, and checks the other files.
pub(crate) fn read_files(broker: &mut Config, settings: &Settings, problems: &mut Vec<Problem>) {
    let (mut errors, mut secrets) = (Vec::new(), BTreeSet::new());
    if let Some((user, path)) = text(settings, &keys::ADMIN_USER).zip(text(settings, &keys::ADMIN_PASSWORD_FILE)) {
        match Secret::read(Path::new(&path)) {
            Ok(password) => broker.security.admin = Some((user, password)),
            Err(error) => errors.push(error),
        }
        // A pipe can be read only once.
        broker.security.admin_password_file = Some(PathBuf::from(&path)).filter(|path| path.is_file());
        secrets.insert(PathBuf::from(path));
    }
    match crate::users::configured_users(settings) {
        Ok(users) => broker.security.users = users,
        Err(problem) => problems.push(problem),
    }
    if text(settings, &keys::ADMIN_USER).is_some_and(|admin| broker.security.users.contains_key(&admin)) {
        let problem = invalid(settings, &keys::USERS_FILE, "a user has the name of `sasl.admin_user`");
        problems.push(problem.fix("remove that user, or rename the administrator"));
    }
    secrets.extend(text(settings, &keys::USERS_FILE).map(PathBuf::from));
    for listener in broker.listeners() {
        let Some(files) = listener.tls else { continue };
        let clients = if listener.protocol.has_tls() { listener.client_certificates } else { ClientCertificates::None };
        errors.extend(Certificates::read(&files, clients).err());
        secrets.extend(files.secrets().cloned());
    }
    errors.extend(broker.security.oauth.as_ref().and_then(|oauth| oauth.jwks.read_local().err()));
    secrets.extend(broker.tier.store.as_ref().and_then(|store| store.credentials_file.clone()));
    errors.dedup();
    problems.extend(errors.iter().map(unusable_file));
    problems.extend(secrets.iter().filter_map(|path| exposed_secret(path)));
}
