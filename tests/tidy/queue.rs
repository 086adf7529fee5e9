//! Checks the queue of a whole run, `tests/runner/queue`, with parts that only record their names.

use super::repo_root;
use nacre_testkit::server::Directory;
use nacre_testkit::tool::run_ok;
use std::process::Command;

/// Runs a script with the queue's functions in an empty directory, and returns the words it prints.
fn run_script(script: &str) -> Vec<String> {
    let directory = Directory::new("queue");
    let mut command = Command::new("timeout");
    command.args(["60", "bash", "-euo", "pipefail", "-c", &format!("source \"$0\"\n{script}")]);
    command.arg(repo_root().join("tests/runner/queue")).current_dir(directory.path());

    run_ok(&mut command).split_whitespace().map(str::to_owned).collect()
}

#[test]
fn parts_are_sorted_by_their_newest_successful_time() {
    let order = run_script(
        "mkdir a b
         echo ok 900 | tee a/faster.result >a/failed.result
         touch --date yesterday a/*
         echo ok 70 >b/faster.result
         echo FAILED 1 >b/failed.result
         echo ok 600 >b/long.result
         longest_first . faster long new failed",
    );

    assert_eq!(order, ["new", "failed", "long", "faster"]);
}

/// `a1` ends only after the other groups have passed through the second slot.
#[test]
fn a_free_slot_takes_the_first_part_whose_group_is_free() {
    let order = run_script(
        "group_of() { echo ${1:0:1}; }
         run_part() {
             until [[ $1 != a1 || -e c1 ]]; do sleep 0.1; done
             echo $1
             touch $1
             [[ $1 != b1 ]]
         }
         run_queue 2 a1 a2 b1 b2 c1",
    );

    assert_eq!(order, ["b1", "b2", "c1", "a1", "a2"]);
}
