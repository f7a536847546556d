//! The page of this program in `docs/reference`.

#[test]
fn commands_page_is_current() {
    hatrack_reference::commands::check::<crate::args::Arguments>();
}
