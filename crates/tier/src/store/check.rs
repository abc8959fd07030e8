//! Tries each kind of request that tiering and backups need.

use std::hash::{BuildHasher, RandomState};

use bytes::Bytes;
use object_store::PutMode;

use super::{ErrorKind, Store, StoreError};

const DIRECTORY: &str = "check";
const CONTENTS: Bytes = Bytes::from_static(b"written by chronik-server config check --online\n");

/// The name of a request, the S3 permission that it needs, and its result.
type Step = (&'static str, &'static str, Result<(), StoreError>);

impl Store {
    /// Writes, reads and deletes one small object. Omits the steps that an earlier failure makes meaningless.
    pub async fn check(&self) -> Vec<Step> {
        let key = format!("{DIRECTORY}/{:016x}", RandomState::new().hash_one(0));
        let written = self.put(&key, CONTENTS).await;
        let failure = written.as_ref().err().map(|error| error.kind);
        let mut steps = vec![("put", "s3:PutObject", written)];
        match failure {
            None => steps.extend([
                ("conditional put", "s3:PutObject", self.check_condition(&key).await),
                ("range", "s3:GetObject", self.check_range(&key).await),
            ]),
            Some(ErrorKind::Forbidden | ErrorKind::Full) => {}
            Some(_) => return steps,
        }
        steps.push(("list", "s3:ListBucket", self.list(DIRECTORY).await.map(drop)));
        steps.push(("delete", "s3:DeleteObject", self.delete(&key).await));
        steps
    }

    async fn check_condition(&self, key: &str) -> Result<(), StoreError> {
        match self.write(key, CONTENTS, PutMode::Create).await {
            Ok(()) => Err(self.defect("ignores If-None-Match, and has replaced an object")),
            Err(error) if error.kind == ErrorKind::AlreadyExists => Ok(()),
            Err(error) => Err(error),
        }
    }

    async fn check_range(&self, key: &str) -> Result<(), StoreError> {
        let is_right = self.read_range(key, 3..20).await? == CONTENTS.slice(3..20);
        if is_right { Ok(()) } else { Err(self.defect("returned other bytes than were written")) }
    }

    fn defect(&self, what: &str) -> StoreError {
        StoreError::new(ErrorKind::Invalid, format!("{} {what}", self.url()))
    }
}
