//! What reaches a BMC over HTTPS, and what never leaves for another address. `power/redfish/tests.rs` has the vendors.

use std::io::ErrorKind;
use std::net::TcpListener;

use hatrack_fake_fleet::{Deployer, Run};
use serde_json::json;
use tokio::process::Command;

const NEW_KEY: &str = "ec -pkeyopt ec_paramgen_curve:P-256";

struct Bmc {
    server: Run,
    deployer: Deployer,
    /// The BMC's links lead here.
    elsewhere: TcpListener,
}

impl Bmc {
    async fn start(key: &str, ciphers: &str) -> Self {
        let (deployer, elsewhere) = (crate::deployer(), TcpListener::bind("127.0.0.1:0").unwrap());
        deployer.write("elsewhere", elsewhere.local_addr().unwrap().to_string());
        deployer.stand_in("sops", "echo s3cret");
        let fingerprint = deployer
            .shell(&format!(
                "openssl req -x509 -newkey {key} -nodes -subj /CN=bmc -keyout key.pem -out bmc.pem
                 openssl x509 -in bmc.pem -noout -fingerprint -sha256 | cut -d = -f 2"
            ))
            .await;
        let mut python = deployer.here(Command::new("python3"));
        python.args(["-c", include_str!("bmc.py"), ciphers]);
        let mut server = Run::start(python);
        server.says("listening").await;
        let address = format!("127.0.0.1:{}", deployer.read("port"));
        let power = json!({"by": "redfish", "address": address, "user": "admin", "fingerprint": fingerprint.trim()});
        deployer.declare("gpu-1", &json!({"power": power, "hardwareId": "4c4c4544-0042-3510-8051-000000000001"}));
        Self { server, deployer, elsewhere }
    }
}

#[tokio::test]
async fn password_and_token_go_only_to_the_bmc_whatever_its_links_say() {
    let mut bmc = Bmc::start(NEW_KEY, "ECDHE").await;
    bmc.deployer.fleet("power status gpu-1").ends(0, "gpu-1: on\n").await;
    let requests = "GET /redfish/v1/ -\nPOST /sessions -\nGET /redfish/v1/Systems token\nGET /systems?$skip=1 token\n\
                    GET /moved token\nGET /system token\nGET /system token\nDELETE /sessions/1 token\n";
    bmc.server.says(requests).await;
    bmc.elsewhere.set_nonblocking(true).unwrap();
    assert_eq!(bmc.elsewhere.accept().unwrap_err().kind(), ErrorKind::WouldBlock);
}

#[tokio::test]
async fn answer_above_the_limit_is_refused_and_the_session_closed() {
    let mut bmc = Bmc::start(NEW_KEY, "ECDHE").await;
    bmc.deployer.write("huge", "");
    bmc.deployer.fleet("power status gpu-1").ends(1, "longer than 1 MiB").await;
    bmc.server.says("DELETE /sessions/1 token").await;
    bmc.deployer.fleet("power status --timeout 2h gpu-1").ends(2, "must be between 0s and 1h").await;
}

#[tokio::test]
async fn ctrl_c_closes_the_session() {
    let mut bmc = Bmc::start(NEW_KEY, "ECDHE").await;
    bmc.deployer.write("hangs", "");
    let run = bmc.deployer.fleet("power status gpu-1");
    bmc.server.says("GET /system token").await;
    run.interrupt();
    run.ends(130, "gpu-1: interrupted").await;
    bmc.server.says("DELETE /sessions/1 token").await;
}

#[tokio::test]
async fn old_tls_is_named_with_a_way_out() {
    for (key, ciphers) in [("rsa:1024", "ECDHE"), ("rsa:2048", "kRSA")] {
        let bmc = Bmc::start(key, ciphers).await;
        let said = bmc.deployer.fleet("power status gpu-1").ends(1, "its BMC offers no TLS that is still safe").await;
        assert!(said.contains("set hatrack.host.power.by = \"ipmi\""), "{said}");
    }
}
