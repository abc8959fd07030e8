use base64::prelude::{BASE64_STANDARD, Engine};
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DistinguishedName, DnType,
    ExtendedKeyUsagePurpose as Usage, GeneralSubtree, IsCa, Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose,
    NameConstraints, RevokedCertParams, SerialNumber, SigningKey,
};
use x509_parser::time::ASN1Time;

use super::*;
use crate::authority::now;
use crate::tls::asn1::{Element, SEQUENCE, encode};
use crate::tls::{certificate_pem, unix_time};

pub(crate) const DAY: i64 = 86_400;

/// A certificate with its key.
pub(crate) struct Holder {
    pub(crate) der: CertificateDer<'static>,
    pub(crate) key: KeyPair,
    parameters: CertificateParams,
}

impl Holder {
    /// Without an issuer, the certificate is self-signed.
    pub(crate) fn new(name: &str, issuer: Option<&Holder>, change: impl FnOnce(&mut CertificateParams)) -> Holder {
        let (mut parameters, key) = (CertificateParams::default(), KeyPair::generate().unwrap());
        parameters.distinguished_name = DistinguishedName::new();
        parameters.distinguished_name.push(DnType::CommonName, name);
        parameters.serial_number = Some(SerialNumber::from_slice(&crate::random_bytes::<9>()));
        valid(-9, 9)(&mut parameters);
        change(&mut parameters);
        let certificate = match issuer {
            Some(issuer) => parameters.signed_by(&key, &Issuer::from_params(&issuer.parameters, &issuer.key)),
            None => parameters.self_signed(&key),
        };
        Holder { der: certificate.unwrap().into(), key, parameters }
    }

    pub(crate) fn issue(&self, name: &str) -> Holder {
        Holder::new(name, Some(self), |_| {})
    }

    /// Issues a certificate without a version and without extensions.
    fn issue_version_1(&self, name: &str) -> Holder {
        let holder = self.issue(name);
        let [signed, algorithm] = Element::first(&holder.der).unwrap().fields().unwrap();
        let signed = encode(SEQUENCE, &signed.fields::<7>().unwrap().map(|field| field.raw)[1..]);
        let signature = encode(3, &[&[0], &self.key.sign(&signed).unwrap()]);
        let der = encode(SEQUENCE, &[&signed, algorithm.raw, &signature]).into();
        Holder { der, ..holder }
    }

    /// Returns a list that was issued on a day from today, and is due a week later.
    pub(crate) fn list(&self, day: i64, revoked: &[&Holder]) -> String {
        let time = |day| ASN1Time::from_timestamp(now() + day * DAY).unwrap().to_datetime();
        let entry = |holder: &&Holder| RevokedCertParams {
            serial_number: holder.parameters.serial_number.clone().unwrap(),
            revocation_time: time(day),
            reason_code: None,
            invalidity_date: None,
        };
        let list = CertificateRevocationListParams {
            this_update: time(day),
            next_update: time(day + 7),
            crl_number: 1.into(),
            issuing_distribution_point: None,
            revoked_certs: revoked.iter().map(entry).collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        list.signed_by(&Issuer::from_params(&self.parameters, &self.key)).unwrap().pem().unwrap()
    }

    /// Returns an empty delta list of today: the extension with the number becomes the one that marks a delta.
    fn delta_list(&self) -> String {
        let text: String = self.list(0, &[]).lines().filter(|line| !line.starts_with('-')).collect();
        let complete = BASE64_STANDARD.decode(text).unwrap();
        let [signed, algorithm] = Element::first(&complete).unwrap().fields().unwrap();
        let mut signed = signed.raw.to_vec();
        let number = signed.windows(5).rposition(|bytes| bytes == [6, 3, 0x55, 0x1d, 20]).unwrap();
        signed[number + 4] = 27;
        let signature = encode(3, &[&[0], &self.key.sign(&signed).unwrap()]);
        certificate_pem(&encode(SEQUENCE, &[&signed, algorithm.raw, &signature]).into())
            .replace("CERTIFICATE", "X509 CRL")
    }
}

pub(crate) fn valid(first_day: i64, last_day: i64) -> impl Fn(&mut CertificateParams) {
    let time = |day| ASN1Time::from_timestamp(now() + day * DAY).unwrap().to_datetime();
    move |parameters| (parameters.not_before, parameters.not_after) = (time(first_day), time(last_day))
}

pub(crate) fn authority(parameters: &mut CertificateParams) {
    parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
}

pub(crate) fn pem(holders: &[&Holder]) -> String {
    holders.iter().map(|holder| certificate_pem(&holder.der)).collect()
}

fn trust(trusted: &[&Holder], lists: &[String]) -> Trust {
    let trust = Trust::of(&Store::of_text("ca", &pem(trusted)), &Passwords::default()).unwrap();
    match lists {
        [] => trust,
        _ => trust.revoking(Revocations::read(&Store::of_text("crl", &lists.concat()), &trust).unwrap()),
    }
}

/// `cause` is empty for a client that is accepted.
#[track_caller]
fn expect(trust: &Trust, chain: &[&Holder], cause: &str) {
    let chain: Vec<_> = chain.iter().map(|holder| holder.der.clone()).collect();
    match trust.verify(&chain, Purpose::Client, unix_time(now())).map_err(|error| explain(&error)) {
        Ok(()) => assert_eq!(cause, "", "accepted"),
        Err(text) => assert!(!cause.is_empty() && text.contains(cause) && text.contains("Fix: "), "{text}"),
    }
}

#[test]
fn a_certificate_of_version_1_passes_the_checks_of_any_other() {
    let root = Holder::new("root", None, authority);
    let issuing = Holder::new("issuing", Some(&root), authority);
    let (trusted, client) = (trust(&[&root], &[]), issuing.issue_version_1("alice"));
    expect(&trusted, &[&root.issue_version_1("alice")], "");
    expect(&trusted, &[&client, &issuing], "");
    expect(&trusted, &[&client], "UnknownIssuer");
    expect(&trusted, &[&Holder::new("root", None, authority).issue_version_1("alice")], "BadSignature");
    expect(&trust(&[&root], &[issuing.list(0, &[&client])]), &[&client, &issuing], "Revoked");
    expect(&trusted, &[&client.issue("admin"), &client, &issuing], "not an authority");
    let chain = [client.der.clone(), issuing.der.clone()];
    assert!(trusted.verify(&chain, Purpose::Client, unix_time(now() + 10 * DAY)).is_err());

    let mut renamed = client.der.to_vec();
    let name = renamed.windows(5).position(|bytes| bytes == b"alice").unwrap();
    renamed[name..name + 5].copy_from_slice(b"admin");
    expect(&trusted, &[&Holder { der: renamed.into(), ..client }, &issuing], "BadSignature");
}

#[test]
fn a_trusted_certificate_is_accepted_and_issues_others_only_as_an_authority() {
    let flagged = Holder::new("openssl", None, authority);
    let (plain, expired) = (Holder::new("keytool", None, |_| {}), Holder::new("old", None, valid(-9, -1)));
    let of_stranger = Holder::new("stranger", None, authority).issue("pinned");
    let trusted = trust(&[&flagged, &plain, &expired, &of_stranger], &[]);
    for holder in
        [&flagged, &plain, &of_stranger, &flagged.issue("alice"), &Holder::new("sub", Some(&flagged), authority)]
    {
        expect(&trusted, &[holder], "");
    }
    expect(&trusted, &[&expired], "expired");
    expect(&trusted, &[&Holder::new("other", None, authority)], "UnknownIssuer");
    expect(&trusted, &[&Holder::new("keytool", None, |_| {})], "BadSignature");
    expect(&trusted, &[&plain.issue("admin")], "not an authority");
    expect(&trusted, &[&of_stranger.issue("admin"), &of_stranger], "not an authority");
}

#[test]
fn purposes_and_name_constraints_count_as_in_java() {
    let root = Holder::new("root", None, authority);
    let trusted = trust(&[&root], &[]);
    let with_usage = |usage| Holder::new("alice", Some(&root), |new| new.extended_key_usages = vec![usage]);
    expect(&trusted, &[&with_usage(Usage::Any)], "");
    expect(&trusted, &[&with_usage(Usage::ServerAuth)], "extended key usage");
    let limited = |new: &mut CertificateParams| {
        authority(new);
        new.key_usages = vec![KeyUsagePurpose::CrlSign];
    };
    let limited = Holder::new("limited", Some(&root), limited);
    expect(&trusted, &[&limited], "keyUsage=digitalSignature");
    expect(&trusted, &[&limited.issue("alice"), &limited], "not an authority");
    let constrained = Holder::new("constrained", Some(&root), |new| {
        authority(new);
        let permitted_subtrees = vec![GeneralSubtree::DnsName("example.com".to_owned())];
        new.name_constraints = Some(NameConstraints { permitted_subtrees, excluded_subtrees: Vec::new() });
    });
    expect(&trusted, &[&constrained.issue_version_1("shop.example.com"), &constrained], "");
    expect(&trusted, &[&constrained.issue_version_1("shop.example.org"), &constrained], "NameConstraint");
}

#[test]
fn the_common_name_is_a_host_only_without_alternative_names() {
    let root = Holder::new("root", None, authority);
    let named = Holder::new("kafka", Some(&root), |new| {
        new.subject_alt_names = vec![rcgen::SanType::DnsName("other".try_into().unwrap())];
    });
    let names = |holder: &Holder, host: &'static str| check_host(&holder.der, &host.try_into().unwrap()).is_ok();
    let old = root.issue_version_1("kafka");
    assert_eq!([names(&old, "kafka"), names(&old, "other"), names(&named, "kafka")], [true, false, false]);
}

#[test]
fn every_list_revokes_and_a_revoked_authority_takes_its_descendants_along() {
    let root = Holder::new("root", None, authority);
    let middle = Holder::new("middle", Some(&root), authority);
    let issuing = Holder::new("issuing", Some(&middle), authority);
    let (client, other) = (issuing.issue("alice"), root.issue("bob"));
    let (empty, of_client) = (issuing.list(-1, &[]), issuing.list(0, &[&client]));
    for lists in [
        vec![empty.clone(), of_client.clone()],
        vec![of_client, empty],
        vec![issuing.list(-8, &[&client])],
        vec![middle.list(0, &[&issuing])],
        vec![root.list(0, &[&middle])],
    ] {
        for trusted in [&[&root][..], &[&issuing, &middle, &root], &[&root, &middle, &issuing, &client]] {
            let trusted = trust(trusted, &lists);
            expect(&trusted, &[&client, &issuing, &middle], "Revoked");
            expect(&trusted, &[&other], "");
        }
    }
    expect(&trust(&[&issuing], &[middle.list(0, &[&issuing])]), &[&client], "Revoked");
    expect(&trust(&[&root], &[root.list(0, &[&root])]), &[&other], "Revoked");
}

#[test]
fn two_authorities_with_one_name_keep_their_serial_numbers_apart() {
    let [old, new] = [(); 2].map(|()| Holder::new("root", None, authority));
    let [of_old, of_new] =
        [&old, &new].map(|by| Holder::new("alice", Some(by), |new| new.serial_number = Some(1.into())));
    let trusted = trust(&[&old, &new], &[old.list(0, &[&of_old])]);
    expect(&trusted, &[&of_old], "Revoked");
    expect(&trusted, &[&of_new], "");
}

#[test]
fn an_expired_list_and_that_of_another_authority_are_named() {
    let root = Holder::new("root", None, authority);
    let warnings = |lists: &[String]| trust(&[&root], lists).revocations.warnings(now()).concat();
    assert_eq!(warnings(&[root.list(-8, &[]), root.list(0, &[])]), "");
    assert!(warnings(&[root.list(-8, &[])]).contains("has expired"));
    assert!(warnings(&[Holder::new("root", None, authority).list(0, &[])]).contains("no authority in `ca_file`"));
}

#[test]
fn a_delta_list_does_not_replace_a_complete_one() {
    let root = Holder::new("root", None, authority);
    let (client, delta) = (root.issue("alice"), root.delta_list());
    let complete = root.list(-1, &[&client]);
    let (previous, mut next) =
        (trust(&[&root], std::slice::from_ref(&complete)), trust(&[&root], std::slice::from_ref(&delta)));
    assert!(next.revocations.warnings(now()).concat().contains("a delta list"));
    assert_eq!(next.revocations.keep_newer(&previous.revocations, &previous), ["CN=root"]);
    expect(&next, &[&client], "Revoked");

    let mut both = trust(&[&root], &[complete, delta]).revocations;
    assert!(both.warnings(now()).is_empty() && both.keep_newer(&previous.revocations, &previous).is_empty());
}

#[test]
fn the_constraints_of_a_trusted_authority_limit_hosts_and_not_the_names_of_clients_and_nodes() {
    let root = Holder::new("root", None, |new| {
        authority(new);
        let permitted_subtrees = vec![GeneralSubtree::DnsName("example.com".to_owned())];
        new.name_constraints = Some(NameConstraints { permitted_subtrees, excluded_subtrees: Vec::new() });
    });
    let (trusted, alice) = (trust(&[&root], &[]), root.issue("alice"));
    expect(&trusted, &[&alice], "");
    expect(&trusted, &[&alice, &root], "");
    let outside = Holder::new("alice", Some(&root), |new| {
        new.subject_alt_names = vec![rcgen::SanType::DnsName("example.org".try_into().unwrap())];
    });
    expect(&trusted, &[&outside], "NameConstraint");
    let accepted = [Purpose::ConnectingNode, Purpose::AcceptingNode, Purpose::Server]
        .map(|purpose| trusted.verify(std::slice::from_ref(&alice.der), purpose, unix_time(now())).is_ok());
    assert_eq!(accepted, [true, true, false]);
}

#[test]
fn only_the_extended_key_usage_limits_a_node() {
    let root = Holder::new("root", None, authority);
    let accepted = |change: fn(&mut CertificateParams)| {
        let (trusted, chain) = (trust(&[&root], &[]), [Holder::new("node", Some(&root), change).der]);
        [Purpose::Client, Purpose::ConnectingNode, Purpose::AcceptingNode]
            .map(|purpose| trusted.verify(&chain, purpose, unix_time(now())).is_ok())
    };
    let netscape_server = |new: &mut CertificateParams| {
        let kind = rcgen::CustomExtension::from_oid_content(&[2, 16, 840, 1, 113_730, 1, 1], vec![3, 2, 6, 0x40]);
        new.custom_extensions = vec![kind];
    };
    assert_eq!(accepted(netscape_server), [false, true, true]);
    assert_eq!(accepted(|new| new.key_usages = vec![KeyUsagePurpose::KeyEncipherment]), [false, true, true]);
    assert_eq!(accepted(|new| new.extended_key_usages = vec![Usage::ServerAuth]), [false, false, true]);
    assert_eq!(accepted(|new| new.extended_key_usages = vec![Usage::ClientAuth]), [true, true, false]);
}
