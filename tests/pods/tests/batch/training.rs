//! The example of the manual, with real PyTorch.

use hatrack_pods::script;
use hatrack_testbed::{Downloads, Image};
use serde_json::{Value, json};

use crate::lab::Lab;

/// The `run` of a hat with PyTorch. The image has only the C library and a shell. PyTorch comes as a data set, because it would not fit into the memory of
/// two nodes.
pub async fn limits(lab: &Lab) -> Value {
    let torch = script("tests/pods/setup-torch", &[]).unwrap();
    let image = Image::new("localhost/torch:1", json!({"Env": ["PATH=/datasets/torch/bin"], "User": "1234"}));
    let downloads = Downloads::find().unwrap();

    // `torchrun` is a script of the shell, which names Python by its path on the host.
    let image = image
        .copy("/", downloads.path("python"))
        .copy("/bin/sh", downloads.busybox())
        .link(torch.to_str().unwrap(), "/datasets/torch");
    lab.cluster.import(image).await.unwrap();

    lab.add_claim("torch", torch.to_str().unwrap());
    let sizes = [json!({"name": "small", "cpu": 1, "memory": "2Gi"})];
    let datasets = [json!({"name": "torch", "claim": "torch"})];
    json!({"images": ["localhost/torch:1"], "sizes": sizes, "datasets": datasets, "stopSeconds": 20, "cache": "Wearer"})
}

pub async fn pytorch_resumes_on_the_other_node_with_the_same_weights(lab: &mut Lab) {
    lab.add_hat("torch", &json!({}), &limits(lab).await);
    lab.admin(&format!("cp {}/../../k8s/runs/examples/train.py .", env!("CARGO_MANIFEST_DIR")));

    // The first run compiles the modules into the cache, so that the second has its term for the training.
    let submit = "hatrack submit torch -e PYTHONPYCACHEPREFIX=/cache";
    lab.expect("ada", &format!("hatrack logs -f $({submit} -- python train.py --steps 1)"), 0, &[]);
    lab.expect("ada", &format!("{submit} --name night --for 60s -- python train.py --steps 1000000000"), 0, &[]);
    lab.ends("night", "TimedOut", &["node-1"]).await;

    let log = lab.expect("ada", "hatrack logs night", 0, &["saved step"]);
    let reached: u64 = log.split_once("saved step ").unwrap().1.split(' ').next().unwrap().parse().unwrap();
    let train = format!("python train.py --steps {}", reached + 50);
    assert!(reached > 0);

    lab.expect("ada", &format!("{submit} --name whole -- {train}"), 0, &[]);
    lab.ends("whole", "Succeeded", &[]).await;
    lab.place_on(2);
    lab.expect("ada", &format!("{submit} --name resumed --from night:ckpt -- {train}"), 0, &[]);
    lab.ends("resumed", "Succeeded", &["node-2"]).await;

    let whole = lab.expect("ada", "hatrack logs whole --tail 1 2>/dev/null", 0, &["with the weights"]);
    lab.expect("ada", "hatrack logs resumed", 0, &[&format!("resumed at step {reached}\n{whole}\n")]);
}
