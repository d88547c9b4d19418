//! What desks and registrars believe of a strict cluster's roster.
