"""A training that saves its state when it is asked to stop, and goes on from there.

hatrack submit trainer --requeue 8 -- python train.py --steps 1000000
"""

import argparse
import hashlib
import signal
import threading
from pathlib import Path

import torch

CHECKPOINT = Path("ckpt/last.pt")


class Batches:
    """The inputs of each step. They are the same after an interruption."""

    def __getitem__(self, step: int) -> torch.Tensor:
        return torch.randn(64, 8, generator=torch.Generator().manual_seed(step))


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--steps", type=int, required=True)
    steps = parser.parse_args().steps

    # hatrack sends SIGTERM before the term ends, and after `hatrack release`.
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())

    torch.manual_seed(0)
    model = torch.nn.Sequential(torch.nn.Linear(8, 32), torch.nn.ReLU(), torch.nn.Dropout(0.1), torch.nn.Linear(32, 1))
    optimizer = torch.optim.Adam(model.parameters())
    step = 0

    if CHECKPOINT.exists():
        saved = torch.load(CHECKPOINT)
        model.load_state_dict(saved["model"])
        optimizer.load_state_dict(saved["optimizer"])
        torch.set_rng_state(saved["random"])
        step = saved["step"]
        print(f"resumed at step {step}")

    # With a generator of its own, the loader takes none of the model's random numbers.
    batches = torch.utils.data.DataLoader(
        Batches(), batch_size=None, sampler=range(step, steps), num_workers=2, generator=torch.Generator()
    )

    for inputs in batches:
        if stopping.is_set():
            break

        loss = torch.nn.functional.mse_loss(model(inputs), inputs.sin().sum(dim=1, keepdim=True))
        optimizer.zero_grad()
        loss.backward()
        optimizer.step()
        step += 1

    # The last checkpoint stays whole if the machine fails while this one is written.
    CHECKPOINT.parent.mkdir(exist_ok=True)
    state = {"model": model.state_dict(), "optimizer": optimizer.state_dict(), "random": torch.get_rng_state(), "step": step}
    torch.save(state, CHECKPOINT.with_suffix(".new"))
    CHECKPOINT.with_suffix(".new").replace(CHECKPOINT)

    weights = repr([parameter.tolist() for parameter in model.parameters()])
    print(f"saved step {step} with the weights {hashlib.sha256(weights.encode()).hexdigest()[:12]}")


if __name__ == "__main__":
    main()
