//! Keeps the ephemeral instances of the last run in a file.
//!
//! After a restart, clients that look for a service often connect before those that provide it.
//! They are told the instances of the last run until the providers had time to register again, not
//! an empty list. The file is written without fsync: if it is lost or damaged, the start goes on
//! without it.

use bytes::{Buf, Bytes};
use nacre_node::reactor::shard_client::ShardClient;
use nacre_runtime::executor::{now, run_blocking, sleep, spawn};
use nacre_shards::distro::item::{self, Items};
use nacre_shards::distro::{Part, Peer, Reply, Request};
use nacre_shards::key::{Core, Map};
use nacre_shards::limits::SLOW_REDO_MS;
use nacre_shards::message::answer::Answer;
use nacre_shards::message::call::Call;
use nacre_storage::at_rest::SmallFileCipher;
use nacre_storage::raft::files::replace;
use std::fs::{self, OpenOptions};
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The file's name in the data directory.
const FILE: &str = "instances";

/// Begins the file; its last character is the version of its format.
const HEAD: &[u8] = b"nacre instances 1\n";

/// Only the owner may read it.
const MODE: u32 = 0o600;

/// Time after the start within which providers register again.
pub const REDO: Duration = Duration::from_secs(15);

/// Interval of checking whether a partition has ended.
const PARTITION_POLL: Duration = Duration::from_secs(1);

/// Shortest interval of writing the file. Longer if writing takes long: at most a fiftieth of the
/// time is spent on it.
const WRITE_EVERY: Duration = Duration::from_secs(1);
const SHARE: u32 = 50;

/// Largest file, in bytes. What does not fit is left out.
const BYTES_MAX: u64 = 256 << 20;

/// Pause before a request is repeated that a core had no room for.
const AGAIN: Duration = Duration::from_millis(2);

/// The file, and the way to the cores; cheap to clone.
#[derive(Clone)]
pub struct Remembered {
    path: PathBuf,
    texts: SmallFileCipher,
    shard_client: ShardClient,
    map: Map,
}

impl Remembered {
    pub fn new(data: &Path, texts: SmallFileCipher, shard_client: ShardClient, cores: u16) -> Self {
        Self { path: data.join(FILE), texts, shard_client, map: Map { cores } }
    }

    /// Shows the instances of the last run. Call it before clients are served. Returns whether
    /// there are some.
    pub async fn load(&self) -> bool {
        let (path, texts) = (self.path.clone(), self.texts.clone());
        let read = run_blocking(move || read(&path, &texts)).await;
        let pieces = match read {
            Ok(pieces) => pieces,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return false,
            Err(error) => {
                let file = self.path.display();
                tracing::warn!(
                    target: "nacre::boot::remembered",
                    path = %file,
                    %error,
                    "failed to load the ephemeral instances of the previous run"
                );
                return false;
            }
        };
        if pieces.iter().all(Vec::is_empty) {
            return false;
        }
        for core in (0..self.map.cores).map(Core) {
            self.ask(core, Request::Departed { peer: Peer::EARLIER, is_gone: true }).await;
        }
        for items in pieces {
            let mut by_core: Vec<Items> = vec![Vec::new(); usize::from(self.map.cores)];
            for (slot, item) in items {
                by_core[usize::from(self.map.core_of_slot(u32::from(slot)).0)].push((slot, item));
            }
            for (core, items) in (0..).map(Core).zip(by_core) {
                if !items.is_empty() {
                    self.ask(core, Request::Take { peer: Peer::EARLIER, items, digests: None })
                        .await;
                }
            }
        }
        true
    }

    /// Drops the instances of the last run.
    pub async fn forget(&self) {
        self.forget_part(Part::All).await;
    }

    /// Drops a part of them after a delay, but not while a member is unreachable: their clients may
    /// be connected to it.
    async fn expire(&self, delay: Duration, part: Part) {
        sleep(delay).await;
        while self.ask(Core(0), Request::IsPartitioned).await == Reply::IsPartitioned(true) {
            sleep(PARTITION_POLL).await;
        }
        self.forget_part(part).await;
    }

    async fn forget_part(&self, part: Part) {
        for core in (0..self.map.cores).map(Core) {
            let mut next = Some(0);
            while let Some(from) = next {
                let forget = Request::Forget { peer: Peer::EARLIER, from, part };
                let forgotten = self.ask(core, forget).await;
                next = if let Reply::Forgotten { next, .. } = forgotten { next } else { None };
            }
        }
    }

    /// Writes the file as long as the node runs. If it shows instances of the last run, drops them
    /// when their clients had time to register again, however long the writing takes.
    pub async fn keep(self, shows_earlier: bool) {
        if shows_earlier {
            let earlier = self.clone();
            spawn(async move {
                earlier.expire(REDO, Part::PromptRedo).await;
                earlier.expire(Duration::from_millis(SLOW_REDO_MS) - REDO, Part::All).await;
            })
            .detach();
        }
        let mut written = None;
        loop {
            let began = now();
            let edits = self.edits().await;
            if written.as_ref() != Some(&edits) {
                match self.write().await {
                    Ok(()) => written = Some(edits),
                    Err(error) => {
                        tracing::debug!(target: "nacre::boot::remembered", %error, "failed to save the ephemeral instances")
                    }
                }
            }
            sleep(WRITE_EVERY.max((now() - began) * SHARE)).await;
        }
    }

    /// Differs whenever instances have changed.
    async fn edits(&self) -> Vec<u64> {
        let mut edits = Vec::new();
        for core in (0..self.map.cores).map(Core) {
            if let Reply::Edits(of_core) = self.ask(core, Request::Edits).await {
                edits.push(of_core);
            }
        }
        edits
    }

    /// Writes what clients publish now, those of other nodes too: all may restart together.
    ///
    /// # Errors
    /// The disk is full or broken.
    pub async fn write(&self) -> io::Result<()> {
        let (path, part) = (self.path.clone(), self.path.with_extension("part"));
        let mut options = OpenOptions::new();
        let options = options.write(true).create(true).truncate(true).mode(MODE);
        let mut file = BufWriter::new(options.open(&part)?);
        file.write_all(HEAD)?;
        let mut written = 0;
        for core in (0..self.map.cores).map(Core) {
            let mut next = Some(0);
            while let Some(from) = next.filter(|_| written < BYTES_MAX) {
                let request = Request::Published { from };
                let Reply::Slots { items, next: rest } = self.ask(core, request).await else {
                    break;
                };
                let piece = self.texts.sealed(FILE, item::pack(&items))?;
                written += piece.len() as u64;
                file = run_blocking(move || {
                    put(&mut file, &piece)?;
                    Ok::<_, io::Error>(file)
                })
                .await?;
                next = rest;
            }
        }
        run_blocking(move || {
            file.flush()?;
            fs::rename(part, path)
        })
        .await
    }

    async fn ask(&self, core: Core, request: Request) -> Reply {
        loop {
            let call = Call::Distro { core, request: Box::new(request.clone()) };
            match self.shard_client.ask(call).await {
                Answer::Distro(reply) => return *reply,
                // The queue to that core is full.
                _ => sleep(AGAIN).await,
            }
        }
    }
}

/// Reads all pieces that are whole.
fn read(path: &Path, texts: &SmallFileCipher) -> io::Result<Vec<Items>> {
    let opened = |piece: Bytes| texts.opened(FILE, piece.into()).map(Bytes::from);
    let pieces = pieces(fs::read(path)?)?.into_iter().map(opened);
    let items = |piece: io::Result<Bytes>| piece.map(|mut piece| item::unpack(&mut piece));
    pieces.map(items).filter_map(Result::transpose).collect()
}

/// Encrypts the pieces of a file that has been in plain text.
///
/// # Errors
/// Disk errors.
pub fn encrypt(data: &Path, texts: &SmallFileCipher) -> io::Result<()> {
    let path = data.join(FILE);
    // One that cannot be read is not shown either, and written anew.
    let Ok(plain) = fs::read(&path).and_then(pieces) else { return Ok(()) };
    if !plain.iter().any(|piece| texts.must_seal(piece)) {
        return Ok(());
    }
    let mut file = HEAD.to_vec();
    for piece in plain {
        let is_plain = texts.must_seal(&piece);
        let piece = Vec::from(piece);
        put(&mut file, &if is_plain { texts.sealed(FILE, piece)? } else { piece })?;
    }
    replace(&path, &file)
}

/// Writes a piece with its length and checksum.
fn put(file: &mut impl Write, piece: &[u8]) -> io::Result<()> {
    file.write_all(&(piece.len() as u32).to_le_bytes())?;
    file.write_all(&crc32c::crc32c(piece).to_le_bytes())?;
    file.write_all(piece)
}

fn pieces(bytes: Vec<u8>) -> io::Result<Vec<Bytes>> {
    let mut bytes = Bytes::from(bytes);
    if !bytes.starts_with(HEAD) {
        return Err(io::Error::other("unsupported version, or not an instances file"));
    }
    bytes.advance(HEAD.len());
    let mut pieces = Vec::new();
    while let (Ok(length), Ok(checksum)) = (bytes.try_get_u32_le(), bytes.try_get_u32_le()) {
        if length as usize > bytes.len() {
            break;
        }
        let piece = bytes.split_to(length as usize);
        if crc32c::crc32c(&piece) != checksum {
            break;
        }
        pieces.push(piece);
    }
    Ok(pieces)
}
