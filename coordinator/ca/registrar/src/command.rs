//! Runs the configured commands. No shell is involved, so an applicant's text cannot become code.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::Command;

/// Output beyond this is discarded.
const OUTPUT_BYTES_MAX: u64 = 4 * 1024;

/// Runs a command in `directory` and returns its standard output. It is killed at the deadline.
///
/// # Security
/// The error quotes the command's output, which may have personal data. It belongs in the sealed store, not in the log.
pub(crate) async fn run(
    words: &[String],
    directory: &Path,
    input: &[u8],
    deadline: Duration,
) -> Result<String, String> {
    let (program, arguments) = words.split_first().ok_or("the command is empty")?;
    let mut command = Command::new(program);
    command.args(arguments).current_dir(directory).kill_on_drop(true);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().map_err(|error| format!("`{program}` cannot be started: {error}"))?;
    let (stdin, stdout, stderr) = (child.stdin.take(), child.stdout.take(), child.stderr.take());
    let write = async move {
        if let Some(mut stdin) = stdin {
            // A command need not read its input.
            let _ = stdin.write_all(input).await;
        }
    };
    let finish = async { tokio::join!(write, read(stdout), read(stderr), child.wait()) };
    let late = |_| format!("`{program}` did not finish within {deadline:?}");
    match tokio::time::timeout(deadline, finish).await.map_err(late)? {
        ((), output, _, Ok(status)) if status.success() => Ok(output),
        ((), output, errors, Ok(status)) => {
            Err(format!("`{program}` failed ({status}): {}", (errors + &output).trim()))
        }
        ((), _, _, Err(error)) => Err(format!("`{program}` was lost: {error}")),
    }
}

async fn read(pipe: Option<impl AsyncRead + Unpin>) -> String {
    let mut bytes = Vec::new();
    if let Some(mut pipe) = pipe {
        // A failed read ends the output. The rest is drained, so that the command does not block.
        let _ = (&mut pipe).take(OUTPUT_BYTES_MAX).read_to_end(&mut bytes).await;
        let _ = tokio::io::copy(&mut pipe, &mut tokio::io::sink()).await;
    }
    String::from_utf8_lossy(&bytes).into_owned()
}
