//! Users of a wearer's devices that are no units of the hat have a hold. The hat has not stopped until they give it up.
//!
//! The hold of a tunnel is a lock on a file beside those of the wearer; [`hatrack_tunnel::access`] has the other side. That of a run is a file
//! of `hatrack-dra` with the UID of the binding for its name, because a container outlasts the plugin's process.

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

/// Takes hats whose units have stopped back to `Ending`, if they are held. `of_runs` is the folder of the plugin's holds.
pub fn keep_held(folder: &Path, of_runs: &Path, records: &mut RecordFile) {
    for record in records.records.values_mut().filter(|record| record.stage == Stage::Ended) {
        let Ok(id) = WearerId::of(&record.assignment) else { continue };
        // A hold that cannot be looked at may be taken, if the binding has a use for it.
        let by_tunnel = match withdraw(&id.file(folder, HOLD)) {
            Ok(()) => false,
            Err(TryLockError::WouldBlock) => true,
            Err(TryLockError::Error(error)) => !is_absent(&error) && record.assignment.tunnel_key.is_some(),
        };
        let by_run = match fs::symlink_metadata(of_runs.join(&id.binding)) {
            Ok(_) => true,
            Err(error) => !is_absent(&error) && record.assignment.run == Some(true),
        };
        let is_held = by_tunnel || by_run;
        record.is_held = is_held;
        if is_held {
            (record.stage, record.ordered) = (Stage::Ending, false);
        }
    }
}

fn is_absent(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory)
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
