//! The apps of the phone's main user.

use std::collections::BTreeSet;

use crate::phone::{Error, Phone, last_words, short};

/// Without a user, some phones fail at a profile that the shell may not read.
const LIST: &str = "pm list packages --user 0";

/// Every Android has it.
const SYSTEM: &str = "android";

pub async fn all(phone: &Phone) -> Result<BTreeSet<String>, Error> {
    complete(&phone.text(LIST).await?)
}

/// An update of the system may have brought apps too, so only those of third parties are removed.
pub async fn remove_new(phone: &Phone, before: &BTreeSet<String>) -> Result<(), Error> {
    let now = all(phone).await?;
    let of_third_parties = names(&phone.text(&format!("{LIST} -3")).await?);
    let new: Vec<&String> = now.difference(before).filter(|app| of_third_parties.contains(*app)).collect();
    if new.is_empty() {
        return Ok(());
    }

    let said = phone.for_each(&new, r#"pm uninstall "$it" | grep -v ^Success"#).await?;
    let left = all(phone).await?;

    match new.into_iter().find(|app| left.contains(*app)) {
        Some(app) => Err(Error(format!("the app {} cannot be uninstalled{}", short(app), last_words(&said)))),
        None => Ok(()),
    }
}

/// While Android starts, `pm` of some versions prints an error and ends with 0.
fn complete(list: &str) -> Result<BTreeSet<String>, Error> {
    let names = names(list);

    if names.contains(SYSTEM) {
        Ok(names)
    } else {
        Err(Error(format!("it does not list its apps{}", last_words(list.as_bytes()))))
    }
}

fn names(list: &str) -> BTreeSet<String> {
    list.lines().filter_map(|line| line.trim().strip_prefix("package:")).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_without_the_system_is_not_believed() {
        assert_eq!(complete("WARNING: linker\npackage:android\r\npackage:a.b\n").unwrap().len(), 2);

        let error = complete("Error: Could not access the Package Manager.").unwrap_err();
        assert_eq!(error.0, "it does not list its apps: Error: Could not access the Package Manager.");
    }
}
