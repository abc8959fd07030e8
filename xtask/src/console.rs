//! The checks of the web console's JavaScript and CSS: Prettier formats, since it knows HTML templates; Biome lints; and
//! TypeScript checks the JSDoc types.

use std::fs;
use std::process::Command;

use anyhow::{Context, Result};

use crate::prepare::{self, CONSOLE_TOOLS};
use crate::process::{root, run};

const SOURCES: [&str; 3] = ["crates/admin/console/**/*.{js,css}", "!crates/admin/console/vendor", "tests/console/*.js"];

/// Runs all checks; every finding is an error.
pub(crate) fn lint() -> Result<()> {
    let tools = prepare::console_tools()?;
    let tool = |name: &str| {
        let mut command = Command::new(tools.join("node_modules/.bin").join(name));
        command.current_dir(root());
        command
    };
    run("prettier", tool("prettier").arg("--check").args(SOURCES))
        .with_context(|| format!("`{}/node_modules/.bin/prettier --write FILE` formats a file", tools.display()))?;
    run("biome", tool("biome").args(["ci", "--error-on-warnings", "crates/admin/console", "tests/console"]))?;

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
