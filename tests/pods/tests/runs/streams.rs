//! The limit of Kubernetes that `docs/security.md` states: it checks permissions only when a stream opens.

use hatrack_testbed::{Program, Server};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::lab::Lab;

pub async fn streams_outlast_a_person_but_not_the_api_server(lab: &mut Lab) {
    let serves = "httpd -p 127.0.0.1:80 -h /etc; echo up; until [ -e /dev/shm/done ]; do sleep 1; done";
    let run = lab.up("ada", &format!("plain -- sh -c '{serves}'")).await;
    let pod = lab.pod(&run).await;

    lab.add_person("eve", "--admin", "plain").await;
    let open = |line: &str| Program::start(&mut lab.shell("eve", &format!("exec kubectl {line} >&2")));
    let exec = open(&format!("exec {pod} -c command -- sh -c 'echo open >/dev/shm/news; tail -f /dev/shm/news'"));
    let forward = open(&format!("port-forward {pod} --address 127.0.0.1 :80"));
    exec.says("open").await;
    let forwarding = forward.says("Forwarding from").await.to_string();

    lab.admin("hatrack person remove eve");
    lab.expect("eve", &format!("kubectl exec {pod} -c command -- true"), 1, &["Forbidden"]);

    lab.admin(&format!("kubectl exec {pod} -c command -- sh -c 'echo later >>/dev/shm/news'"));
    exec.says("later").await;

    let address = forwarding.split(' ').find(|word| word.starts_with("127.0.0.1:")).unwrap();
    let mut stream = TcpStream::connect(address).await.unwrap();
    let mut answer = String::new();
    stream.write_all(b"GET /hostname HTTP/1.0\r\n\r\n").await.unwrap();
    stream.read_to_string(&mut answer).await.unwrap();
    assert!(answer.contains("200 OK"), "{answer}");

    // This is what `nix run .#close-streams` does. The run of another person goes on.
    lab.cluster.restart(Server::ApiServer).await.unwrap();
    exec.end().await;
    forward.end().await;

    lab.until("admin", &format!("kubectl exec {pod} -c command -- true"), |_| true).await;
    lab.finish(&run).await;
    run.ends(&[0], "").await;
}
