//! The list of commands in `warifu --help`, grouped by reader.

use clap::Command;

const GROUPS: [(&str, &[&str]); 6] = [
    ("Commands for a trial", &["quickstart", "sandbox", "trial-ca"]),
    ("Commands for holders, clinics and pharmacies", &["apply", "card", "terminal", "gateway", "verify"]),
    (
        "Commands for the CA's desk",
        &["console", "work", "officer", "credential", "registrar", "facility", "client", "session", "crl"],
    ),
    (
        "Commands for security officers and site administrators",
        &["setup", "genesis", "status", "support-bundle", "roster", "policy", "anchors", "recover"],
    ),
    ("Commands for auditors", &["audit", "receipts"]),
    ("Commands for everyone", &["completions", "manual", "help"]),
];

/// Replaces the list in the help page, because clap has only one heading for subcommands. The subcommands themselves
/// stay as they are, for manual pages and completions.
pub(crate) fn group_commands(program: Command) -> Command {
    let header = program.get_styles().get_header();
    let literal = program.get_styles().get_literal();
    let width = GROUPS.iter().flat_map(|(_, names)| *names).map(|name| name.len()).max().unwrap_or_default();
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (heading, names) in GROUPS {
        template += &format!("\n{header}{heading}:{header:#}\n");
        for name in names {
            // A build without the daemons lacks some commands.
            let Some(about) = about(&program, name) else { continue };
            template += &format!("  {literal}{name:width$}{literal:#}  {about}\n");
        }
    }
    template += &format!("\n{header}Options:{header:#}\n{{options}}{{after-help}}");
    program.help_template(template)
}

fn about(program: &Command, name: &str) -> Option<String> {
    // clap adds this command only when it parses.
    if name == "help" {
        return Some("Print this page, or the help of a command".to_owned());
    }
    Some(program.find_subcommand(name)?.get_about()?.to_string())
}
