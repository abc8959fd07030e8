//! `cargo xtask opensearch`: compares the Elasticsearch subset with a real OpenSearch from conda-forge.

use std::process::Command;

use anyhow::Result;

use crate::prepare;
use crate::process::{root, run as step};

pub(crate) fn run(arguments: &[String]) -> Result<()> {
    let mut script = Command::new(prepare::python()?);
    script.arg(root().join("tests/e2e/opensearch_comparison.py")).args(arguments);
    script.env("E2E_OPENSEARCH", prepare::conda_forge("opensearch", "OpenSearch")?);
    step("comparing with OpenSearch", script.env("E2E_SERVER", prepare::server()?))
}
