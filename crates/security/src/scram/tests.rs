use super::*;

// RFC 7677, section 3.
const CLIENT_FIRST: &str = "n,,n=user,r=rOprNGfwEbeRWgbNEkqO";
const SERVER_NONCE: &str = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
const SERVER_FIRST: &str = "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
const CLIENT_FINAL: &str =
    "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
const SERVER_FINAL: &str = "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=";

fn verifier(hash: Hash) -> Verifier {
    Verifier::of_password(hash, &Secret::new("pencil"), &decode("W22ZaJ0SNY7soEsUEjb6gQ==").unwrap(), ITERATIONS)
}

fn server(client_first: &str, nonce: &str) -> (String, ScramServer) {
    ClientFirst::parse(client_first.as_bytes()).unwrap().challenge(Hash::Sha256, &verifier(Hash::Sha256), nonce)
}

#[test]
fn both_sides_follow_the_example_of_rfc_7677() {
    let client = ScramClient::new(Hash::Sha256, "user", "rOprNGfwEbeRWgbNEkqO".to_owned());
    assert_eq!(client.first(), CLIENT_FIRST);
    let (first, server) = server(CLIENT_FIRST, SERVER_NONCE);
    assert_eq!(first, SERVER_FIRST);
    let (last, signature) = client.prove(first.as_bytes(), &Secret::new("pencil")).unwrap();
    assert_eq!(last, CLIENT_FINAL);
    assert_eq!(server.check(last.as_bytes(), &verifier(Hash::Sha256)).unwrap(), SERVER_FINAL);
    assert_eq!(signature.check(SERVER_FINAL.as_bytes()), Ok(()));
    assert_eq!(signature.check(SERVER_FINAL.replace("6rr", "7rr").as_bytes()), Err(LoginError::Credentials));
    for weakened in [SERVER_FIRST.replace("4096", "1"), SERVER_FIRST.replace("rOpr", "")] {
        assert!(client.prove(weakened.as_bytes(), &Secret::new("pencil")).is_err());
    }
}

#[test]
fn a_recorded_proof_fits_no_other_exchange() {
    let refused = Err(LoginError::Credentials);
    assert_eq!(server(CLIENT_FIRST, "fresh").1.check(CLIENT_FINAL.as_bytes(), &verifier(Hash::Sha256)), refused);
    assert_eq!(
        server(CLIENT_FIRST, "fresh")
            .1
            .check(CLIENT_FINAL.replace(SERVER_NONCE, "fresh").as_bytes(), &verifier(Hash::Sha256)),
        refused
    );
    assert_eq!(
        server(&CLIENT_FIRST.replace("n,,", "y,,"), SERVER_NONCE)
            .1
            .check(CLIENT_FINAL.as_bytes(), &verifier(Hash::Sha256)),
        refused
    );
}

#[test]
fn names_are_escaped_and_only_the_password_logs_in() {
    for (password, is_accepted) in [("pencil", true), ("pencil ", false), ("", false)] {
        let client = ScramClient::new(Hash::Sha512, "a,b=2Cö", new_nonce());
        let message = client.first();
        let first = ClientFirst::parse(message.as_bytes()).unwrap();
        assert_eq!(first.user, "a,b=2Cö");
        let (challenge, server) = first.challenge(Hash::Sha512, &verifier(Hash::Sha512), &new_nonce());
        let (last, _) = client.prove(challenge.as_bytes(), &Secret::new(password)).unwrap();
        assert_eq!(server.check(last.as_bytes(), &verifier(Hash::Sha512)).is_ok(), is_accepted);
        assert_eq!(verifier(Hash::Sha512).accepts(Hash::Sha512, &Secret::new(password)), is_accepted);
    }
}

#[test]
fn bad_first_messages_are_refused() {
    let error = |message: &str| ClientFirst::parse(message.as_bytes()).err();
    for message in ["", "n,,n=,r=a", "n,,n=a=b,r=a", "p=tls-unique,,n=a,r=a", "n,,m=x,n=a,r=a", "n,,n=a,r=\n"] {
        assert_eq!(error(message), Some(LoginError::Malformed), "{message}");
    }
    assert_eq!(error("n,a=admin,n=alice,r=a"), Some(LoginError::OtherIdentity));
    assert_eq!(error("n,,n=alice,r=a,tokenauth=true"), Some(LoginError::DelegationToken));
    assert_eq!(error("n,a=alice,n=alice,r=a,tokenauth=false"), None);
}

#[test]
fn a_decoy_is_stable_and_has_the_form_of_its_model() {
    let model = Verifier { salt: vec![200; 64], iterations: 8192, ..Verifier::default() };
    let decoy = |key, user| Verifier::decoy(Hash::Sha256, key, user, Some(&model));
    assert_eq!((decoy(b"k", "a").salt.len(), decoy(b"k", "a").iterations), (64, 8192));
    assert_eq!(decoy(b"k", "a").salt, decoy(b"k", "a").salt);
    assert_ne!(decoy(b"k", "a").salt, decoy(b"k", "b").salt);
    assert_ne!(decoy(b"k", "a").salt, decoy(b"l", "a").salt);
}
