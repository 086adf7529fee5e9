//! The `nacre` command. The work is done in `boot`; see `nacre --help`.

use clap::Parser;
use nacre::boot::command::Command;
use nacre::boot::start;
use nacre::boot::{offline, run, source};
use nacre::heap::Counting;
use nacre::process::allocator::Allocator;
use nacre::process::failure::Failure;
use nacre::process::names;
use std::process::ExitCode;

#[global_allocator]
static ALLOCATOR: Counting<Allocator> = Counting(Allocator);

fn main() -> ExitCode {
    nacre::panic::abort_unless_isolated();
    if cfg!(target_feature = "crt-static") {
        names::use_built_in();
    }
    match serve() {
        Ok(code) => code,
        Err(failure) => {
            eprintln!("nacre: {}", nacre::escape::output(&failure.text));
            ExitCode::from(failure.exit)
        }
    }
}

fn serve() -> Result<ExitCode, Failure> {
    let command = Command::parse();
    let environment = source::environment();
    if let Some(instead) = &command.instead {
        return offline::run(instead, &command, environment);
    }
    let settings = start::settings_to_serve(&command, environment)?;
    run::run(start::prepare(settings)?)?;
    Ok(ExitCode::SUCCESS)
}
