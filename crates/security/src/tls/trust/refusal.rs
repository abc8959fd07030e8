//! The causes for which a certificate is refused, each with its fix.

use std::sync::Arc;

use rustls::{CertificateError, Error, OtherError};

/// The causes that rustls has no name for.
#[derive(Debug, thiserror::Error)]
pub(super) enum Cause {
    #[error(
        "the key of the certificate is DSA, or RSA with fewer than 2048 bits. Fix: issue a certificate for a new key: \
         openssl req -new -newkey rsa:2048 -nodes -keyout NAME.key -out NAME.csr"
    )]
    Key,
    #[error(
        "the key usage or the Netscape type of the certificate forbids this use. Fix: issue it again with \
         keyUsage=digitalSignature and without nsCertType"
    )]
    KeyUsage,
    #[error(
        "an issuer of the certificate is not an authority. Fix: issue the issuer's certificate again, with version 3, \
         basicConstraints=critical,CA:true and keyUsage=keyCertSign,cRLSign in the file of `openssl x509 -req -extfile`"
    )]
    Issuer,
    #[error("{0}. Fix: compare the chain with its authority: openssl verify -CAfile CA_FILE -untrusted FILE FILE")]
    Path(webpki::Error),
}

impl From<Cause> for Error {
    fn from(cause: Cause) -> Error {
        CertificateError::Other(OtherError(Arc::new(cause))).into()
    }
}

/// Describes a failed handshake. If a certificate is the cause, the text ends with the fix.
pub fn explain(error: &Error) -> String {
    use CertificateError::*;
    if matches!(error, Error::NoCertificatesPresented) {
        return format!(
            "{error}. A client also withholds a certificate whose issuer is not trusted, or whose key is DSA or Ed448. \
             Fix: give the client a certificate from a trusted authority, such as with `chronik-server certs add --client NAME`"
        );
    }
    let Error::InvalidCertificate(cause) = error else { return error.to_string() };
    let advice = match cause {
        Other(cause) => return format!("invalid peer certificate: {}", cause.0),
        UnknownIssuer => {
            "Fix: add its authority, or the certificate itself if it is self-signed, to the trusted file, and let the \
             peer send its intermediate certificates"
        }
        BadSignature => {
            "A trusted authority has the name of the issuer but another key, or an RSA key of fewer than 2048 bits. \
             Fix: issue the certificate with the current authority"
        }
        Revoked => "The certificate or one of its authorities is on a revocation list. Fix: issue a new certificate",
        ExpiredContext { .. } | NotValidYetContext { .. } => "Fix: check the clocks, and renew the certificate",
        InvalidPurpose => {
            "The extended key usage of the certificate or of an intermediate one forbids this use. Fix: issue it again \
             with extendedKeyUsage=clientAuth for a client, or serverAuth,clientAuth for a node"
        }
        UnsupportedSignatureAlgorithmContext { .. } | UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            return "invalid peer certificate: its signature or key has an unsupported algorithm, such as SHA-1, MD5 or \
                    Ed448. Fix: sign an RSA, ECDSA or Ed25519 key with: openssl x509 -req -sha256 -in NAME.csr -CA ca.crt \
                    -CAkey ca.key -out NAME.crt"
                .to_owned();
        }
        _ => return error.to_string(),
    };
    format!("{error}. {advice}")
}

/// The kind of the error selects the alert that the peer gets.
pub(super) fn of_webpki(error: webpki::Error) -> Error {
    use webpki::Error::*;
    Error::InvalidCertificate(match error {
        BadDer | BadDerTime | TrailingData(_) => CertificateError::BadEncoding,
        CertNotValidYet { time, not_before } => CertificateError::NotValidYetContext { time, not_before },
        CertExpired { time, not_after } => CertificateError::ExpiredContext { time, not_after },
        InvalidCertValidity => CertificateError::Expired,
        UnknownIssuer => CertificateError::UnknownIssuer,
        CertRevoked => CertificateError::Revoked,
        InvalidSignatureForPublicKey => CertificateError::BadSignature,
        RequiredEkuNotFoundContext(_) => CertificateError::InvalidPurpose,
        UnsupportedSignatureAlgorithmContext(context) => CertificateError::UnsupportedSignatureAlgorithmContext {
            signature_algorithm_id: context.signature_algorithm_id,
            supported_algorithms: context.supported_algorithms,
        },
        // A trusted authority with the issuer's name has a key of another type.
        UnsupportedSignatureAlgorithmForPublicKeyContext(_) => CertificateError::BadSignature,
        EndEntityUsedAsCa | UnsupportedCertVersion => return Cause::Issuer.into(),
        other => return Cause::Path(other).into(),
    })
}
