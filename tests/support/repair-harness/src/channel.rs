//! A simulated `LoRa` channel, which stations join by KISS over TCP.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio::net::tcp::OwnedReadHalf;
use tokio::sync::mpsc;
use tokio::task::{JoinHandle, JoinSet};

/// KISS: the end of a frame, and the first byte of an escape.
const FEND: u8 = 0xC0;
const FESC: u8 = 0xDB;

/// The properties of a channel of 125 kHz with the coding rate 4/5.
#[derive(Debug, Clone, Copy)]
pub struct Lora {
    /// From 7 to 10.
    pub spreading_factor: u32,
    /// The share of packets that nobody receives.
    pub loss: f64,
    pub seed: u64,
    /// How many times faster than its airtime a packet arrives.
    pub speedup: u32,
}

impl Lora {
    /// For tests.
    pub const FAST: Self = Self { spreading_factor: 7, loss: 0.0, seed: 0, speedup: 10 };

    /// Semtech's formula, with explicit header, CRC and a preamble of 18 symbols. A frame has 254 bytes of the packet, and one of its own.
    fn airtime(self, bytes: u32) -> Duration {
        let factor = self.spreading_factor;
        let symbols = |bytes: u32| 18.0 + 4.25 + f64::from(8 + 5 * (8 * bytes + 44 - 4 * factor).div_ceil(4 * factor));
        let all: f64 = (0..bytes).step_by(254).map(|sent| symbols((bytes - sent).min(254) + 1)).sum();
        Duration::from_secs_f64(all * f64::from(1 << factor) / 125e3)
    }
}

/// What all stations have sent.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Traffic {
    pub airtime: Duration,
    pub packets: usize,
    pub lost: usize,
}

struct State {
    traffic: Traffic,
    is_jammed: Box<dyn Fn() -> bool + Send>,
}

/// Half duplex: one station sends at a time, and all others hear it. There are no collisions.
pub struct Channel {
    pub(crate) port: u16,
    pub(crate) lora: Lora,
    state: Arc<Mutex<State>>,
    task: JoinHandle<()>,
}

impl Channel {
    pub(crate) async fn start(lora: Lora) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let state = Arc::new(Mutex::new(State { traffic: Traffic::default(), is_jammed: Box::new(|| false) }));
        let port = listener.local_addr().unwrap().port();
        Self { port, lora, task: tokio::spawn(carry(listener, lora, Arc::clone(&state))), state }
    }

    pub fn traffic(&self) -> Traffic {
        self.state.lock().unwrap().traffic
    }

    /// From now on, a packet is lost if this is true at its end.
    pub fn jam_while(&self, condition: impl Fn() -> bool + Send + 'static) {
        self.state.lock().unwrap().is_jammed = Box::new(condition);
    }
}

impl Drop for Channel {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn carry(listener: TcpListener, lora: Lora, state: Arc<Mutex<State>>) {
    let (queue, mut frames) = mpsc::unbounded_channel();
    let (mut stations, mut readers, mut random) = (Vec::new(), JoinSet::new(), fastrand::Rng::with_seed(lora.seed));
    loop {
        let (sender, frame) = tokio::select! {
            Ok((station, _)) = listener.accept() => {
                station.set_nodelay(true).unwrap();
                let (reader, writer) = station.into_split();
                readers.spawn(read_frames(stations.len(), reader, queue.clone()));
                stations.push(writer);
                continue;
            }
            Some(sent) = frames.recv() => sent,
        };
        // The first byte is the command of KISS.
        let airtime = lora.airtime(frame.iter().skip(1).map(|byte| u32::from(*byte != FESC)).sum());
        tokio::time::sleep(airtime / lora.speedup).await;
        let is_lost = {
            let State { traffic, is_jammed } = &mut *state.lock().unwrap();
            let is_lost = random.f64() < lora.loss || is_jammed();
            traffic.airtime += airtime;
            traffic.packets += 1;
            traffic.lost += usize::from(is_lost);
            is_lost
        };
        for (_, station) in stations.iter_mut().enumerate().filter(|(number, _)| *number != sender && !is_lost) {
            // The station may have been killed.
            _ = station.write_all(&[&[FEND], &frame[..], &[FEND]].concat()).await;
        }
    }
}

async fn read_frames(station: usize, reader: OwnedReadHalf, queue: mpsc::UnboundedSender<(usize, Vec<u8>)>) {
    let mut frames = BufReader::new(reader).split(FEND);
    while let Ok(Some(frame)) = frames.next_segment().await {
        if !frame.is_empty() {
            _ = queue.send((station, frame));
        }
    }
}
