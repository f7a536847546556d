//! Fails when the flake's images change, until `lib.rs` and the texts here have followed.

const IMAGE: &str = r#"
{ dockerTools, jq, lib, program, tools ? [ ], }:
let image = dockerTools.buildLayeredImage {
  name = "localhost/${program.pname}";
  tag = program.version;
  contents = tools ++ [ dockerTools.caCertificates program ];
  config = { Entrypoint = [ (lib.getExe program) ]; Env = [ "PATH=/bin" ]; User = "65532:65532"; };
}; in
image.overrideAttrs { nativeBuildInputs = [ jq ]; buildCommand = "${image.stream} | bash ${./image-alias.sh} >$out"; }"#;

const CALLS: [&str; 2] = [
    "hatrack-operator-image = final.callPackage ./image.nix { program = final.hatrack-operator; };",
    "hatrack-image = final.callPackage ./image.nix { program = final.hatrack; tools = [ final.busybox final.hatrack-entrypoint final.openssh ]; };",
];

fn read(file: &str) -> String {
    std::fs::read_to_string(format!("{}/../../packages/{file}", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

/// Without comments and layout.
fn code(nix: &str) -> String {
    let lines = nix.lines().filter(|line| !line.trim_start().starts_with('#'));
    lines.flat_map(str::split_whitespace).collect::<Vec<_>>().join(" ")
}

fn is_followed(image: &str, overlay: &str) -> bool {
    let overlay = code(overlay);
    code(image) == code(IMAGE)
        && CALLS.iter().all(|call| overlay.contains(call))
        && overlay.matches("./image.nix").count() == CALLS.len()
}

#[test]
fn images_follow_the_flake() {
    assert!(
        is_followed(&read("image.nix"), &read("default.nix")),
        "the images of packages/ have changed: make the same change in tests/pods/src/lib.rs, then in drift.rs beside it"
    );
}

#[test]
fn changed_image_is_noticed() {
    let overlay = CALLS.join("\n");
    assert!(is_followed(&format!("# A comment.\n{IMAGE}"), &overlay));
    for (from, to) in
        [("65532:65532", "0"), ("dockerTools.caCertificates", ""), ("User =", "WorkingDir = \"/\"; User =")]
    {
        assert!(!is_followed(&IMAGE.replace(from, to), &overlay), "{from}");
    }
    assert!(!is_followed(IMAGE, &overlay.replace("final.busybox", "final.busybox final.curl")));
    assert!(!is_followed(IMAGE, &format!("{overlay} third = final.callPackage ./image.nix {{ }};")));
}
