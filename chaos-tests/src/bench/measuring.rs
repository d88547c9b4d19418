//! The ways in which the scenarios take their figures.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::Instant;

use warifu_measure::median;
use warifu_trial::cluster::LocalCluster;

use crate::nodes;

/// Returns the milliseconds that some work takes.
pub(super) async fn millis<T, E>(work: impl Future<Output = Result<T, E>>) -> anyhow::Result<f64>
where
    anyhow::Error: From<E>,
{
    let start = Instant::now();
    work.await?;
    Ok(1e3 * start.elapsed().as_secs_f64())
}

/// Returns the median of each figure over `count` rounds, after `warm_up` rounds that are not counted.
///
/// A shared machine changes its speed by half within seconds. So a round measures all sides of a comparison, and what
/// else the machine does falls on them alike.
pub(super) async fn medians<const N: usize>(
    warm_up: u32,
    count: u32,
    mut round: impl AsyncFnMut(u32) -> anyhow::Result<[f64; N]>,
) -> anyhow::Result<[f64; N]> {
    let mut rounds = Vec::new();
    for number in 0..warm_up + count {
        rounds.push(round(number).await?);
    }
    let counted = &rounds[warm_up as usize..];
    Ok(std::array::from_fn(|place| median(&Vec::from_iter(counted.iter().map(|figures| figures[place])))))
}

/// Returns the height at `x` of the straight line that fits these points best, or their mean if all have one x.
pub(super) fn fitted_at(x: f64, points: &[(f64, f64)]) -> f64 {
    let mean = |value: &dyn Fn(&(f64, f64)) -> f64| points.iter().map(value).sum::<f64>() / points.len() as f64;
    let (mean_x, mean_y) = (mean(&|(x, _)| *x), mean(&|(_, y)| *y));
    let (variance, covariance) = (mean(&|(x, _)| (x - mean_x).powi(2)), mean(&|(x, y)| (x - mean_x) * (y - mean_y)));
    if variance > 0.0 { mean_y + (x - mean_x) * covariance / variance } else { mean_y }
}

/// Returns the most memory that a running node has had.
pub(super) fn peak_megabytes(cluster: &LocalCluster) -> anyhow::Result<f64> {
    Ok(nodes::memory(cluster)?.iter().map(|memory| memory.peak_bytes).max().unwrap_or_default() as f64 / 1e6)
}

/// Adds up the files whose names end so, in a directory and below it.
pub(super) fn disk_megabytes(directory: &Path, ending: &str) -> anyhow::Result<f64> {
    let mut megabytes = 0.0;
    for entry in std::fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_dir() {
            megabytes += disk_megabytes(&path, ending)?;
        } else if let Ok(file) = path.metadata()
            && path.to_string_lossy().ends_with(ending)
        {
            // redb makes a file longer ahead of need, without writing.
            megabytes += file.len().min(512 * file.blocks()) as f64 / 1e6;
        }
    }
    Ok(megabytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn medians_leave_out_the_warm_up() {
        let round = async |number: u32| Ok([f64::from(number), -f64::from(number * number)]);
        assert_eq!(medians(2, 3, round).await.expect("no round fails"), [3.0, -9.0]);
    }

    #[test]
    fn fitted_line_takes_out_the_luck_of_the_samples() {
        assert_eq!(fitted_at(8.0, &[(1.0, 12.0), (1.0, 14.0), (3.0, 18.0), (3.0, 20.0)]), 34.0);
        assert_eq!(fitted_at(8.0, &[(2.0, 1.0), (2.0, 3.0)]), 2.0);
    }
}
