//! Principal mapping rules, and the certificates that they are applied to. An input is a line of rules, followed by a subject
//! or by a certificate in DER.

use chronik_security::principal_rules::PrincipalRules;
use chronik_security::tls::subject;
use rcgen::{CertificateParams, DistinguishedName, DnType, KeyPair};

use crate::memory::Limits;

/// A rule of 16 bytes can compile to the 256 KiB that a pattern may have, and a match has a slot for each state and group.
pub const LIMITS: Limits = Limits { fixed_bytes: 16 << 20, bytes_per_byte: 256 << 10 };

/// Reads the rules and applies them.
///
/// # Panics
/// If a rule gives an empty name, or changes the result of the rules before it.
pub fn run(bytes: &[u8]) {
    let mut parts = bytes.splitn(2, |byte| *byte == b'\n');
    let (rules, rest) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
    let subject = subject(rest).unwrap_or_else(|| String::from_utf8_lossy(rest).into_owned());
    let Ok(rules) = str::from_utf8(rules) else { return };
    let user = |rules: &str| PrincipalRules::parse(rules).map(|rules| rules.user(&subject));
    let Ok(name) = user(rules) else { return };
    assert_ne!(name.as_deref(), Some(""), "an empty name");
    let whole = Some(subject.clone()).filter(|subject| !subject.is_empty());
    assert_eq!(user(&format!("DEFAULT,{rules}")), Ok(whole.clone()), "the first rule that matches applies");
    let extended = user(&format!("{rules},DEFAULT")).expect("a further rule is valid after valid rules");
    assert!(extended == name || (name.is_none() && extended == whole), "{name:?} became {extended:?}");
}

/// Returns each form of a rule, with a subject and with a certificate.
pub fn seeds() -> Vec<(String, Vec<u8>)> {
    let rules = [
        "DEFAULT",
        "RULE:^CN=(.*?),OU=Apps.*$/$1/L, RULE:CN=([^,]*),O=([^,]*).*/$1@$2/U,DEFAULT",
        r"RULE:CN=(.*)\/(?<host>.*)/$1_x\/${host}$13$7\$1/",
        r"RULE:(?i)cn=(\w{1,8}|[[:alpha:]]+)\b.*//",
    ];
    let subjects = [("subject", b"CN=a/b,OU=Apps,O=Example".to_vec()), ("certificate", certificate())];
    let mut seeds = Vec::new();
    for (index, rules) in rules.iter().enumerate() {
        for (kind, subject) in &subjects {
            seeds.push((format!("{kind}_{index}"), [rules.as_bytes(), b"\n", subject].concat()));
        }
    }
    seeds
}

fn certificate() -> Vec<u8> {
    let mut parameters = CertificateParams::default();
    parameters.distinguished_name = DistinguishedName::new();
    parameters.distinguished_name.push(DnType::CustomDnType(vec![2, 5, 4, 5]), "42");
    parameters.distinguished_name.push(DnType::OrganizationName, " Example + Co ");
    parameters.distinguished_name.push(DnType::CommonName, "alice");
    parameters.self_signed(&KeyPair::generate().expect("a key")).expect("a certificate").der().to_vec()
}
