use super::*;
use crate::tls::identity::Identity;

fn store(name: &str) -> Store {
    Store::read(&Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata").join(name)).unwrap()
}

fn passwords(store: &str, key: &str) -> Passwords {
    let given = |text: &str| (!text.is_empty()).then(|| Secret::new(text));
    Passwords { store: given(store), key: given(key), fix: "" }
}

fn certificates(names: &[&str]) -> Vec<CertificateDer<'static>> {
    names.iter().flat_map(|name| store(name).chain(&Passwords::default()).unwrap()).collect()
}

#[test]
fn an_encrypted_key_opens_with_its_password_only() {
    for name in ["aes.key", "des3.der", "pbe-sha1.key", "pbe-md5.key", "traditional-aes.key", "traditional-des3.key"] {
        let key = |password| store(name).private_key(&passwords("", password)).map_err(|error| error.why);
        Identity::new(certificates(&["node.crt"]), key("störe").expect(name)).expect(name);
        assert_eq!(key("wrong").unwrap_err(), "the password of the key is wrong", "{name}");
        assert_eq!(key("").unwrap_err(), "the key is encrypted, and no password is given", "{name}");
    }
    let unsupported = store("scrypt.key").private_key(&passwords("", "störe")).unwrap_err();
    assert!(unsupported.fix.contains("openssl pkey"), "{unsupported}");
}

#[test]
fn one_text_without_line_ends_holds_an_encrypted_key_and_its_certificate() {
    for name in ["aes.key", "traditional-aes.key"] {
        let text = String::from_utf8([store(name).bytes, store("node.crt").bytes].concat()).unwrap();
        let (both, passwords) = (Store::of_text("text", &text.replace('\n', " ")), passwords("störe", ""));
        Identity::new(both.chain(&passwords).unwrap(), both.private_key(&passwords).unwrap()).unwrap();
    }
}

#[test]
fn the_key_stores_of_openssl_and_java_give_the_key_and_its_chain() {
    for (name, passwords) in [
        ("openssl.p12", passwords("störe", "")),
        ("legacy.p12", passwords("", "störe")),
        ("open.p12", passwords("", "")),
        ("java.pkcs12", passwords("of-store", "of-key")),
        ("java.jks", passwords("of-store", "of-key")),
    ] {
        let store = store(name);
        let chain = store.chain(&passwords).expect(name);
        assert_eq!(chain, certificates(&["node.crt", "ca.crt"]), "{name}");
        Identity::new(chain, store.private_key(&passwords).expect(name)).expect(name);
        let wrong = Passwords { store: Some(Secret::new("wrong")), ..passwords };
        assert_eq!(store.chain(&wrong).unwrap_err().why, "the password of the store is wrong", "{name}");
    }
    let without = store("openssl.p12").chain(&Passwords::default()).unwrap_err();
    assert_eq!(without.why, "it is a PKCS12 store that needs a password");
}

#[test]
fn a_trust_store_does_not_vouch_for_the_authority_above_a_key() {
    for (name, password, expected) in [
        ("trust.p12", "störe", &["ca.crt"][..]),
        ("openssl.p12", "störe", &["node.crt"]),
        ("java.pkcs12", "of-store", &["ca.crt", "node.crt"]),
        ("java.jks", "", &["ca.crt", "node.crt"]),
    ] {
        assert_eq!(store(name).trusted(&passwords(password, "")).expect(name), certificates(expected), "{name}");
    }
    let der = Store { path: "der".into(), bytes: certificates(&["ca.crt"])[0].to_vec() };
    assert_eq!(der.trusted(&Passwords::default()).unwrap(), certificates(&["ca.crt"]));
}

#[test]
fn a_store_may_have_indefinite_lengths() {
    let whole = store("open.p12");
    let bytes = [&[SEQUENCE, 0x80], Element::first(&whole.bytes).unwrap().contents, &[0, 0]].concat();
    assert!(Store { bytes, ..whole }.private_key(&Passwords::default()).is_ok());
}

#[test]
fn a_cut_file_gives_an_error() {
    for name in ["open.p12", "java.jks", "des3.der", "traditional-aes.key"] {
        let whole = store(name);
        for length in 0..whole.bytes.len() - 8 {
            let cut = Store { bytes: whole.bytes[..length].to_vec(), ..whole.clone() };
            assert!(cut.private_key(&passwords("", "of-key")).is_err(), "{name} {length}");
        }
    }
}
