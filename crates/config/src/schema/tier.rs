//! The keys of `[tier]` that describe the object store.

use crate::schema::{Key, key};
use crate::value::Kind;

pub(crate) const URL: Key = Key {
    kind: Kind::Text,
    unset: "topics cannot be tiered, and `backup` needs `--store`",
    about: "Object store for tiered segments and backups: `s3://BUCKET/PREFIX`, `gs://BUCKET/PREFIX`, \
            `az://CONTAINER/PREFIX`, or `file:///PATH` for an existing directory that all nodes share. See [object-store.md](object-store.md).",
    ..key("tier", "url")
};
pub(crate) const ENDPOINT: Key = Key {
    kind: Kind::Text,
    unset: "that of the variables or the credentials, or the provider's own",
    about: "URL of a compatible service or an emulator, such as `https://minio.example.com:9000`.",
    ..key("tier", "endpoint")
};
pub(crate) const REGION: Key = Key {
    kind: Kind::Text,
    unset: "`AWS_REGION`, that of the profile, or `us-east-1`",
    about: "Region of an S3 bucket.",
    ..key("tier", "region")
};
pub(crate) const CREDENTIALS_FILE: Key = Key {
    kind: Kind::Path,
    unset: "the provider's variables and files, or the role of the container or machine",
    about: "File with the credentials. For S3 it has the format of `~/.aws/credentials`, and a changed key applies at once. \
            For Google it is the JSON of a service account, for Azure a connection string.",
    ..key("tier", "credentials_file")
};
pub(crate) const PROFILE: Key = Key {
    kind: Kind::Text,
    unset: "`AWS_PROFILE`, or `default`",
    about: "Profile in the credentials file of S3.",
    ..key("tier", "profile")
};
pub(crate) const REQUEST_TIMEOUT: Key = Key {
    kind: Kind::Duration { min_ms: 100, max_ms: 3_600_000 },
    default: Some("30s"),
    about: "Timeout of one attempt of a request to the store, including the transfer of several MiB.",
    ..key("tier", "request_timeout")
};
pub(crate) const CONCURRENCY: Key = Key {
    kind: Kind::Integer { min: 1, max: 1024, unit: "" },
    default: Some("32"),
    about: "Most requests that a node or a `backup` command has in flight at the store.",
    ..key("tier", "concurrency")
};
pub(crate) const CACHE_SIZE: Key = Key {
    kind: Kind::Bytes { min: 8 << 20, max: 4 << 30 },
    default: Some("24MiB"),
    about: "Memory for tiered records that are being read. Uploads use up to half as much again. Both rates grow with it.",
    ..key("tier", "cache_size")
};
