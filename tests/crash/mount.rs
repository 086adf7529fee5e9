//! File systems that a test may fill and break, mounted as a server's data directory.

use crate::crash::configs::until;
use nacre_testkit::server::Directory;
use nacre_testkit::skip::skipped;
use std::fs;
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;

const BLOCK_BYTES: u64 = 4_096;

/// A file system mounted at `data` in a server's directory, and unmounted on drop. Declare it
/// before the server, so that the server is dropped first.
pub struct Mount {
    home: Directory,
}

impl Mount {
    /// Mounts a tmpfs of `bytes` bytes; `None` (skip the test) if it cannot be mounted.
    pub fn tmpfs(bytes: u64) -> Option<Self> {
        Self::new(|data| {
            let size = format!("size={bytes},mode=700");
            mount(&["-t", "tmpfs", "-o", &size, "nacre-test"], data)
        })
    }

    /// Mounts an ext4 image file of `bytes` bytes, which turns read-only at its first error.
    pub fn ext4(bytes: u64) -> Option<Self> {
        Self::new(|data| {
            let image = image_path(data);
            let file = fs::File::create(&image).expect("create an image");
            file.set_len(bytes).expect("size an image");
            format_image(&image)?;
            mount_image(data)
        })
    }

    /// Mounts an ext4 image on a barely larger tmpfs, so that its blocks can be made to fail.
    pub fn ext4_with_failing_blocks(bytes: u64) -> Option<Self> {
        Self::new(|data| {
            let below = backing_dir(data);
            fs::create_dir(&below).expect("make a mount point");
            let size = format!("size={},mode=700", bytes + (1 << 20));
            mount(&["-t", "tmpfs", "-o", &size, "nacre-test"], &below)?;
            let file = fs::File::create(below.join("image")).expect("create an image");
            file.set_len(bytes).expect("size an image");
            std::os::unix::fs::symlink(below.join("image"), image_path(data))
                .expect("link the image");
            format_image(&image_path(data))?;
            // Allocate all blocks, so that only those that are punched out later can fail.
            let mut fill = Command::new("fallocate");
            fill.args(["--length", &bytes.to_string()]).arg(image_path(data));
            run(&mut fill)?;
            mount_image(data)
        })
    }

    fn new(make: impl FnOnce(&Path) -> Result<(), String>) -> Option<Self> {
        let mount = Self { home: Directory::new("mounted") };
        fs::create_dir(mount.data_dir()).expect("make a mount point");
        let user = fs::metadata("/proc/self").expect("Linux").uid();
        let result = match user {
            0 => make(&mount.data_dir()),
            _ => Err("no permission to mount file systems (requires root)".to_owned()),
        };
        result.inspect_err(|reason| skipped(reason)).ok().map(|()| mount)
    }

    pub fn home_dir(&self) -> Directory {
        self.home.clone()
    }

    pub fn data_dir(&self) -> PathBuf {
        self.home.path().join("data")
    }

    /// Triggers a kernel error, as a broken disk would. The file system becomes read-only.
    pub fn trigger_fs_error(&self) {
        let source = run(Command::new("findmnt").args(["-no", "SOURCE"]).arg(self.data_dir()));
        let source = source.expect("find the mounted device");
        let device = source.trim().trim_start_matches("/dev/");
        // Some kernels report this write as failed, because it causes the error.
        let _ = fs::write(format!("/sys/fs/ext4/{device}/trigger_fs_error"), "broken by a test");
        assert!(fs::write(self.data_dir().join("probe"), "x").is_err(), "still writable");
    }

    /// Makes writes to the zero-filled tail of a file fail until [`Mount::restore_blocks`], by
    /// punching its blocks out of the disk image. Requires a [`Mount::ext4_with_failing_blocks`].
    pub fn fail_blocks_after(&self, name: &str) {
        let path = self.data_dir().join(name);
        let bytes = fs::read(&path).expect("read a file");
        let last = bytes.iter().rposition(|byte| *byte != 0).expect("a file with contents");
        let lost = last as u64 / BLOCK_BYTES + 1..bytes.len() as u64 / BLOCK_BYTES;
        // Lines look like `   0:        0..     129:       3328..      3457:    130:`.
        let extents = run(Command::new("filefrag").args(["-v", "-b4096"]).arg(&path));
        let extents = extents.expect("list the file's extents");
        let numbers = |line: &str| -> Vec<u64> {
            let parts = line.split([' ', '.', ':']).filter(|part| !part.is_empty());
            parts.map_while(|part| part.parse().ok()).collect()
        };
        for extent in extents.lines().map(numbers) {
            let [_, first, last, at, ..] = extent[..] else { continue };
            let (from, to) = (lost.start.max(first), lost.end.min(last + 1));
            if from < to {
                let offset = ((at + from - first) * BLOCK_BYTES).to_string();
                let length = ((to - from) * BLOCK_BYTES).to_string();
                let mut punch = Command::new("fallocate");
                punch.args(["--punch-hole", "--offset", &offset, "--length", &length]);
                run(punch.arg(image_path(&self.data_dir()))).expect("punch a hole");
            }
        }
        let mut filler =
            fs::File::create(backing_dir(&self.data_dir()).join("filler")).expect("a filler");
        while filler.write_all(&[1; BLOCK_BYTES as usize]).is_ok() {}
    }

    pub fn restore_blocks(&self) {
        fs::remove_file(backing_dir(&self.data_dir()).join("filler")).expect("remove the filler");
    }

    /// Simulates a power cut: mounts a copy of the disk image, without the page cache's data.
    pub fn simulate_power_cut(&self) -> Self {
        let after = Self::new(|data| {
            fs::copy(image_path(&self.data_dir()), image_path(data)).expect("copy an image");
            mount_image(data)
        });
        after.expect("mount the copy")
    }

    pub fn repair_disk(&self) {
        // Retry: an io_uring briefly outlives its process and keeps the admin socket open.
        until("the disk unmounts", || run(Command::new("umount").arg(self.data_dir())).is_ok());
        // Replace the image with a copy. A mount namespace that another test has created meanwhile
        // keeps the broken file system mounted, and mounting the same file would reuse it.
        let copy = self.data_dir().with_file_name("copy");
        fs::copy(image_path(&self.data_dir()), &copy).expect("copy an image");
        fs::rename(copy, image_path(&self.data_dir())).expect("replace an image");
        // Exit code 1: errors were found and corrected, as expected.
        let checked = Command::new("e2fsck").arg("-fp").arg(image_path(&self.data_dir())).output();
        let checked = checked.expect("run e2fsck");
        assert!(matches!(checked.status.code(), Some(0 | 1)), "{checked:?}");
        assert!(mount_image(&self.data_dir()).is_ok(), "mounted again");
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        let data = self.data_dir();
        if run(Command::new("umount").arg(&data)).is_err() {
            let _ = run(Command::new("umount").arg("--lazy").arg(&data));
        }
        if backing_dir(&data).exists() {
            let _ = run(Command::new("umount").arg("--lazy").arg(backing_dir(&data)));
        }
    }
}

fn image_path(data: &Path) -> PathBuf {
    data.with_file_name("image")
}

/// The mount point of the tmpfs that holds the image of a [`Mount::ext4_with_failing_blocks`].
fn backing_dir(data: &Path) -> PathBuf {
    data.with_file_name("below")
}

fn format_image(image: &Path) -> Result<(), String> {
    let result = run(Command::new("mkfs.ext4").args(["-q", "-b", "4096"]).arg(image));
    result.map(drop)
}

fn mount_image(data: &Path) -> Result<(), String> {
    let image = image_path(data);
    let image = image.to_str().expect("a UTF-8 path");
    mount(&["-t", "ext4", "-o", "loop,errors=remount-ro", image], data)
}

fn mount(arguments: &[&str], at: &Path) -> Result<(), String> {
    run(Command::new("mount").args(arguments).arg(at)).map(drop)
}

fn run(command: &mut Command) -> Result<String, String> {
    let description = format!("{command:?}");
    let output = command.output().map_err(|error| format!("{description}: {error}"))?;
    match output.status.success() {
        true => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        false => Err(format!("{description}: {}", String::from_utf8_lossy(&output.stderr))),
    }
}
