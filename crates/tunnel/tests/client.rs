//! The options with which the real ssh would log in.

use hatrack_tunnel::client::Client;

#[tokio::test]
async fn no_configuration_gives_the_server_anything_of_this_computer() {
    let folder = tempfile::tempdir().unwrap();
    let generous =
        "ForwardAgent yes\nForwardX11 yes\nRemoteForward 6443 localhost:6443\nTunnel yes\nStrictHostKeyChecking no\n";
    std::fs::write(folder.path().join("config"), generous).unwrap();
    let mut ssh = Client::new(folder.path(), None).unwrap().first().unwrap();
    let output = ssh.args(["-F", "config", "-G", "example.invalid"]).output().await.unwrap();
    let options = String::from_utf8(output.stdout).unwrap();
    for option in ["forwardagent no", "forwardx11 no", "tunnel false", "stricthostkeychecking true"] {
        assert!(options.lines().any(|line| line == option), "{option}: {options}");
    }
    assert!(!options.contains("6443"), "{options}");
}
