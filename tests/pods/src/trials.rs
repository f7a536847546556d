//! Runs tests that share one cluster, one after the other.

#![allow(clippy::missing_panics_doc, clippy::unwrap_used, reason = "a helper of a test fails the test")]
#![allow(clippy::print_stderr, reason = "a failed test says where its cluster is")]

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use libtest_mimic::{Arguments, Trial};
use tokio::runtime::Runtime;

use crate::runs::RunCluster;

/// A cluster with all that a group of tests needs.
pub trait Shared: Send + 'static {
    fn start() -> impl Future<Output = Self>;
    /// Waits until a test has left nothing behind.
    fn is_clean(&self) -> impl Future<Output = ()>;
    fn cluster(&self) -> &RunCluster;
}

pub type Test<Lab> = fn(&Runtime, &mut Lab);

/// The names and functions of asynchronous tests.
#[macro_export]
macro_rules! tests {
    ($($test:path),* $(,)?) => {
        [$((stringify!($test), (|runtime, lab| runtime.block_on(Box::pin($test(lab)))) as $crate::trials::Test<_>)),*]
    };
}

/// With a reason in `missing`, each test skips.
pub fn run<Lab: Shared>(tests: &[(&str, Test<Lab>)], missing: Option<&str>) -> ExitCode {
    let shared = Arc::new((Mutex::new(None::<Lab>), Runtime::new().unwrap(), AtomicBool::new(false)));
    let trial = |&(name, test): &(&str, Test<Lab>)| {
        let (shared, missing) = (Arc::clone(&shared), missing.map(str::to_owned));
        Trial::test(name, move || {
            if let Some(reason) = missing {
                hatrack_fixtures::skip(&format!("no pod can run here: {reason}"));
                return Ok(());
            }
            let (mut slot, runtime) = (shared.0.lock().unwrap_or_else(PoisonError::into_inner), &shared.1);
            // A test that fails takes its cluster with it.
            let mut lab = slot.take().unwrap_or_else(|| {
                assert!(!shared.2.swap(true, Ordering::Relaxed), "the cluster of an earlier test has not started");
                let lab = runtime.block_on(Box::pin(Lab::start()));
                shared.2.store(false, Ordering::Relaxed);
                lab
            });
            let result = catch_unwind(AssertUnwindSafe(|| {
                test(runtime, &mut lab);
                runtime.block_on(lab.is_clean());
            }));
            if let Err(failure) = result {
                lab.cluster().show();
                if std::env::var_os("HATRACK_KEEP_CLUSTER").is_some() {
                    let kubeconfig = lab.cluster().file("admin");
                    eprintln!(
                        "the cluster stays for an hour, or until Ctrl-C: export KUBECONFIG={}",
                        kubeconfig.display()
                    );
                    std::thread::sleep(std::time::Duration::from_hours(1));
                }
                resume_unwind(failure);
            }
            *slot = Some(lab);
            Ok(())
        })
    };
    let arguments = Arguments { test_threads: Some(1), ..Arguments::from_args() };
    libtest_mimic::run(&arguments, tests.iter().map(trial).collect()).exit_code()
}
