//! The metadata service of the machine, which is each provider's last source of credentials.

use std::fmt::Debug;
use std::marker::PhantomData;
use std::sync::Arc;

use futures_util::future::{BoxFuture, ready};
use object_store::CredentialProvider;

use super::Variables;
use super::error::{ErrorKind, own};

const DISABLED: &str = "AWS_EC2_METADATA_DISABLED";

pub(super) fn is_disabled(variables: &Variables) -> bool {
    variables.is_true(DISABLED)
}

/// Returns a source that takes the place of the disabled service, and fails each request with `advice`.
pub(super) fn refusal<C: Debug + Send + Sync + 'static>(advice: &str) -> Arc<dyn CredentialProvider<Credential = C>> {
    Arc::new(Refusal(format!("no credentials, and {DISABLED} is set: {advice}"), PhantomData))
}

/// Returns whether the failed request was one to a metadata service.
pub(super) fn has_failed(error: &object_store::Error) -> bool {
    let text = error.to_string();
    ["/latest/api/token", "/latest/meta-data/", "/computeMetadata/", "/metadata/identity/"]
        .iter()
        .any(|path| text.contains(path))
}

#[derive(Debug)]
struct Refusal<C>(String, PhantomData<C>);

impl<C: Debug + Send + Sync> CredentialProvider for Refusal<C> {
    type Credential = C;

    fn get_credential<'a: 'b, 'b>(&'a self) -> BoxFuture<'b, object_store::Result<Arc<C>>> {
        Box::pin(ready(Err(own(ErrorKind::Forbidden, self.0.clone()))))
    }
}
