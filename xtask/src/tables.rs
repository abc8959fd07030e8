//! `cargo xtask tables`: measures the Iceberg tables of one node, beside Iceberg's sink for Kafka Connect.

use std::process::Command;

use anyhow::Result;

use crate::process::{root, run as step};
use crate::{prepare, toolchain};

pub(crate) fn run(arguments: &[String]) -> Result<()> {
    toolchain::require()?;
    let (server, mut script) = (prepare::shipped_server()?, Command::new(prepare::python()?));
    script.arg(root().join("tests/e2e/table_figures.py")).args(arguments);
    script.envs(prepare::tool("iceberg", &server)?).env("E2E_KAFKA_JARS", prepare::kafka_jars()?);
    step("measuring tables", script.env("E2E_SERVER", server))
}
