"""A training with DistributedDataParallel, on any number of machines. It goes on after an interruption.

hatrack submit trainer --nodes 2 --devices gpu=2 --requeue 8 -- torchrun distributed.py --steps 1000000
"""

import argparse
import json
import os
import signal
import threading
from pathlib import Path
from typing import Any

import torch
import torch.distributed as dist

CHECKPOINT = Path("ckpt/last.pt")

# The examples of one step, for all processes together.
BATCH = 96


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--steps", type=int, required=True)
    steps = parser.parse_args().steps

    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())

    has_gpus = torch.cuda.is_available()
    device = torch.device("cuda", int(os.environ["LOCAL_RANK"])) if has_gpus else torch.device("cpu")
    if has_gpus:
        torch.cuda.set_device(device)
    dist.init_process_group("nccl" if has_gpus else "gloo")

    torch.manual_seed(0)
    model = torch.nn.Sequential(torch.nn.Linear(8, 32), torch.nn.Tanh(), torch.nn.Linear(32, 1))

    # Each machine has a working folder of its own, so the first process reads the checkpoint for all.
    saved: list[Any] = [torch.load(CHECKPOINT, "cpu") if dist.get_rank() == 0 and CHECKPOINT.exists() else None]
    dist.broadcast_object_list(saved)
    step = 0
    if saved[0]:
        model.load_state_dict(saved[0]["model"])
        step = saved[0]["step"]

    parallel = torch.nn.parallel.DistributedDataParallel(model.to(device))
    optimizer = torch.optim.SGD(parallel.parameters(), lr=0.01)
    print(f"process {dist.get_rank()} of {dist.get_world_size()} begins at step {step}")

    while step < steps:
        # All have to stop after the same step, or the others would wait for the first.
        must_stop = torch.tensor(int(stopping.is_set()), device=device)
        dist.all_reduce(must_stop)
        if must_stop:
            break

        inputs = torch.randn(BATCH, 8, generator=torch.Generator().manual_seed(step))
        inputs = inputs[dist.get_rank() :: dist.get_world_size()].to(device)
        loss = torch.nn.functional.mse_loss(parallel(inputs), inputs.sin().sum(dim=1, keepdim=True))
        optimizer.zero_grad()
        loss.backward()
        optimizer.step()
        step += 1

    if dist.get_rank() == 0:
        CHECKPOINT.parent.mkdir(exist_ok=True)
        torch.save({"model": model.state_dict(), "step": step}, CHECKPOINT.with_suffix(".new"))
        CHECKPOINT.with_suffix(".new").replace(CHECKPOINT)
        Path("weights.json").write_text(json.dumps(torch.nn.utils.parameters_to_vector(model.parameters()).tolist()))
        print(f"saved step {step}")

    dist.destroy_process_group()


if __name__ == "__main__":
    main()
