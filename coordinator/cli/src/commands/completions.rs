//! `warifu completions`: shell completion scripts.

use clap::Command;
use clap_complete::Shell;

use crate::console::put;

#[derive(clap::Args, Debug)]
#[command(after_help = "The Debian package already installs the completions.\n\n\
    Examples:\n  \
    source <(warifu completions bash)\n  \
    warifu completions fish > ~/.config/fish/completions/warifu.fish")]
pub(crate) struct CompletionsArgs {
    /// Shell to generate completions for
    shell: Shell,
    /// Program to generate completions for
    #[arg(value_enum, default_value_t = Program::Warifu)]
    program: Program,
}

#[derive(clap::ValueEnum, Clone, Copy, Debug)]
enum Program {
    Warifu,
    #[cfg(feature = "embedded")]
    WarifuNode,
    #[cfg(feature = "embedded")]
    WarifuCoordinator,
}

/// Prints the completion script. `warifu` is this program's own command line.
pub(crate) fn run(args: &CompletionsArgs, warifu: Command) {
    let mut command = match args.program {
        Program::Warifu => warifu,
        #[cfg(feature = "embedded")]
        Program::WarifuNode => warifu_node::command(),
        #[cfg(feature = "embedded")]
        Program::WarifuCoordinator => <warifu_coordinator::Args as clap::CommandFactory>::command(),
    };
    let name = command.get_name().to_owned();
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut command, name, &mut script);
    put(&script);
}
