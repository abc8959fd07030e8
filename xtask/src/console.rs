//! The checks of the web console's JavaScript and CSS: Biome formats and lints, and TypeScript checks the JSDoc types.

use std::fs;
use std::process::Command;

use anyhow::{Context, Result};

use crate::prepare::{self, CONSOLE_TOOLS};
use crate::process::{root, run};

/// Runs all checks; every finding is an error.
pub(crate) fn lint() -> Result<()> {
    let tools = prepare::console_tools()?;
    let tool = |name: &str| {
        let mut command = Command::new(tools.join("node_modules/.bin").join(name));
        command.current_dir(root());
        command
    };
    run("biome", tool("biome").args(["ci", "--error-on-warnings", "crates/admin/console", "tests/console"]))
        .with_context(|| format!("`{}/node_modules/.bin/biome check --write` formats the files", tools.display()))?;

    // The configuration looks for the packages beside the file that extends it.
    let project = tools.join("tsconfig.json");
    fs::write(
        &project,
        format!("{{\"extends\": {:?}}}", root().join("tests/console/tsconfig.json").to_string_lossy()),
    )?;
    run("tsc", tool("tsc").arg("--project").arg(&project))?;

    let files = root().join("tests/console/files.js");
    run("the console's files", Command::new("node").arg(files).env(CONSOLE_TOOLS, &tools))
}
