//! A hold is a file that users of a wearer's devices lock, if they are no units of the hat. The hat has not stopped while it is locked.
//! [`hatrack_tunnel::access`] has the other side.

use std::fs::{self, File, OpenOptions, Permissions, TryLockError};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;

use hatrack_tunnel::access::HOLD;

use super::files::MODE;
use super::record::{RecordFile, Stage};
use super::wearer_id::WearerId;

/// Limits of the time between two looks at a hold. No event tells that a lock has gone.
const CHECK: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(5));

/// Creates the hold of a wearer. An existing one stays, with its locks.
pub fn offer(folder: &Path, id: &WearerId) -> io::Result<()> {
    let hold = OpenOptions::new().append(true).create(true).open(id.file(folder, HOLD))?;
    hold.set_permissions(Permissions::from_mode(MODE))
}

/// Takes hats whose units have stopped back to `Ending`, if their holds are locked.
pub fn keep_held(folder: &Path, records: &mut RecordFile) {
    for record in records.records.values_mut().filter(|record| record.stage == Stage::Ended) {
        let Ok(id) = WearerId::of(&record.assignment) else { continue };
        let is_held = match withdraw(&id.file(folder, HOLD)) {
            Ok(()) => false,
            Err(TryLockError::WouldBlock) => true,
            // A hold that cannot be looked at may be locked, if there is a tunnel.
            Err(TryLockError::Error(error)) => {
                let is_absent = matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory);
                !is_absent && record.assignment.tunnel_key.is_some()
            }
        };
        record.is_held = is_held;
        if is_held {
            (record.stage, record.ordered) = (Stage::Ending, false);
        }
    }
}

/// Removes a hold that is free, so that nobody can take it any more.
fn withdraw(path: &Path) -> Result<(), TryLockError> {
    let hold = File::open(path).map_err(TryLockError::Error)?;
    hold.try_lock()?;
    fs::remove_file(path).map_err(TryLockError::Error)
}

/// Time until the next look at the holds. It grows while one stays locked. `now` is the time since boot.
pub fn next_check(records: &RecordFile, now: Duration) -> Option<Duration> {
    let held = records.records.values().filter(|record| record.is_held);
    held.map(|record| (now.saturating_sub(record.ending_since.unwrap_or_default()) / 4).clamp(CHECK.0, CHECK.1)).min()
}
