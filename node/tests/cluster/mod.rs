//! Whole nodes in one process: founding, confirmation, restarts, key generation, signing, stopping, and what corrupt
//! members can do.

mod archive;
mod backups;
mod clinic;
mod corrupt_members;
mod dealings;
mod destruction;
mod failing_disk;
mod flooding;
mod founding;
mod handovers;
mod health;
mod imports;
mod journal_check;
mod kek;
mod keys;
mod lost_shares;
mod membership;
mod never_whole;
mod old_disks;
mod pushed_snapshots;
mod refusals_audited;
mod repair;
mod replacements;
mod roster;
mod signing;
mod sites_change;
mod stops;
mod store_reads;
mod strict;
mod submissions;
mod support;
mod vm_clone;
mod vouching;
mod witnessing;
mod wrong_starts;
