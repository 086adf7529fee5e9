//! The steps of the randomized test, one for each kind of config writer.

use super::stores::{GROUP, Store, console_request, md5};
use super::{SHARED_IDS, Scenario};
use nacre_testkit::http;
use nacre_testkit::server::{Directory, binary};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io::Write;
use std::process::{Command, Stdio};
use zip::ZipWriter;
use zip::write::SimpleFileOptions;

/// Deleting more configs would trigger the mass-deletion guards of the bridge and ConfigMap sync.
const DELETIONS_MAX: usize = 8;

const EXIT_CONFLICT: i32 = 5;

type Step = (&'static str, fn(&mut Scenario));

pub const ALL: [Step; 11] = [
    ("SDK", |run| run.write_randomly("sdk", Store::Node)),
    ("SDK behind the bridge", |run| run.write_randomly("old", Store::Old)),
    ("kubectl", |run| run.write_randomly("kubectl", Store::ConfigMap)),
    ("console", Scenario::edit_in_console),
    ("gray release", Scenario::advance_gray_release),
    ("clone", Scenario::clone_from_staging),
    ("apply", Scenario::commit_and_apply),
    ("import", Scenario::import_outdated_export),
    ("AI registry", Scenario::publish_prompt),
    ("explicit overwrite", Scenario::sometimes_overwrite),
    ("resolve conflicts", |run| _ = SHARED_IDS.map(|id| run.merge_store_contents(id))),
];

impl Scenario {
    /// Returns a unique line of config content that is also a valid data ID.
    fn unique_line(&mut self, writer: &str) -> String {
        self.line_count += 1;
        format!("{writer}-{}", self.line_count)
    }

    fn random_shared_id(&mut self) -> &'static str {
        SHARED_IDS[self.random.below(SHARED_IDS.len() as u64) as usize]
    }

    fn current_content(&self, id: &str) -> String {
        self.read_config(Store::Node, id).expect("a shared config")
    }

    /// Reads a config for the writer's next step, and returns the writer's previous read.
    fn read_and_return_previous(&mut self, writer: &'static str) -> Option<(&'static str, String)> {
        let id = self.random_shared_id();
        self.last_reads.insert(writer, (id, self.current_content(id)))
    }

    /// Randomly picks one of the writer's own configs to delete, or none. Returns its ID.
    fn pick_for_deletion(&mut self, writer: &str) -> Option<String> {
        let deleted = self.private.values().filter(|(.., must_exist)| !must_exist).count();
        let own = self.private.iter().find(|(_, it)| it.0 == writer && it.2);
        let is_due = self.random.below(3) == 0 && deleted < DELETIONS_MAX;
        own.filter(|_| is_due).map(|(id, _)| id.clone())
    }

    pub(super) fn edit(&mut self, store: Store, id: &'static str) {
        let (base, line) =
            (self.read_config(store, id).expect("a shared config"), self.unique_line("edit"));
        if self.compare_and_swap(store, id, Some(&base), &format!("{base}{line}\n")) {
            self.edits.push((store, id, line));
        }
    }

    fn write_randomly(&mut self, writer: &'static str, store: Store) {
        let id = self.random_shared_id();
        self.edit(store, id);
        if let Some(id) = self.pick_for_deletion(writer) {
            self.delete_config(store, &id);
            self.private.insert(id, (writer, store, false));
        } else {
            let id = self.unique_line(writer);
            if self.compare_and_swap(store, &id, None, &id) {
                self.private.insert(id, (writer, store, true));
            }
        }
    }

    fn sometimes_overwrite(&mut self) {
        if self.random.below(3) == 0 {
            let (id, content) = (self.random_shared_id(), self.unique_line("overwrite") + "\n");
            self.overwrite_config(id, &content);
            self.overwrites.insert(content);
        }
    }

    /// Merges and publishes as the console does, keeping both sides of each conflict.
    fn review_and_publish(&mut self, id: &'static str, content: &str, base: (&str, &str)) {
        let review = console_request(&self.node, "POST", "nacre/review", ["prod", id]);
        let review = review.form(&[("content", content), base]).send_ok().data();
        let now = review["now"]["md5"].as_str().expect("an MD5");
        let merged: String = match review["merge"].as_array() {
            Some(chunks) => {
                let sides = chunks.iter().flat_map(|it| [&it["text"], &it["mine"], &it["theirs"]]);
                sides.filter_map(Value::as_str).collect()
            }
            None => {
                assert_eq!(base.1, now, "an outdated content was not merged");
                content.to_owned()
            }
        };
        let publish =
            console_request(&self.node, "POST", "cs/config", ["prod", id]).header("casMd5", now);
        match publish.form(&[("content", &merged)]).send().code() {
            0 => self.edits.push((Store::Node, id, content.lines().last().expect("a line").into())),
            code => assert_eq!(code, 20_005, "a conflict"),
        }
    }

    fn edit_in_console(&mut self) {
        let Some((id, base)) = self.read_and_return_previous("console") else { return };
        let content = format!("{base}{}\n", self.unique_line("console"));
        self.review_and_publish(id, &content, ("baseMd5", &md5(&base)));
    }

    /// Starts a gray release, or promotes the gray release that is in progress.
    fn advance_gray_release(&mut self) {
        let gray = |run: &Self, method, id| {
            console_request(&run.node, method, "cs/config/gray", ["prod", id])
                .query(&[("grayName", "next")])
        };
        if let Some((id, content)) = self.last_reads.remove("gray") {
            self.review_and_publish(id, &content, ("grayName", "next"));
            gray(self, "DELETE", id).send_ok();
            return;
        }
        let (id, line) = (self.random_shared_id(), self.unique_line("gray"));
        let base = self.current_content(id);
        let content = format!("{base}{line}\n");
        let form = [("content", &*content), ("grayVersion", "1.1.0"), ("grayRuleExp", "zone=a")];
        gray(self, "POST", id).form(&form).send_ok();
        if self.current_content(id) == base {
            self.last_reads.insert("gray", (id, content));
        } else {
            // The config changed before the gray release started, so discard the release.
            gray(self, "DELETE", id).send_ok();
        }
    }

    /// Clones a config from staging, conditional on the content read in this or the previous step.
    fn clone_from_staging(&mut self) {
        if self.random.below(2) == 0 {
            self.read_and_return_previous("clone");
        }
        let Some((id, shown)) = self.read_and_return_previous("clone") else { return };
        let line = self.unique_line("clone");
        let source = |method| console_request(&self.node, method, "cs/config", ["staging", id]);
        source("POST").form(&[("content", &format!("{shown}{line}\n"))]).send_ok();
        let source = source("GET").send_ok().data();
        let item =
            json!({"cfgId": source["id"], "sourceMd5": source["md5"], "casMd5": md5(&shown)});
        let path = "/nacos/v3/console/cs/config/clone?targetNamespaceId=prod&policy=OVERWRITE";
        let clone =
            http::request(&self.node, "POST", path).header("content-type", "application/json");
        if clone.body(json!([item]).to_string()).send_ok().data()["succCount"] == 1 {
            self.edits.push((Store::Node, id, line));
        }
    }

    /// Runs `nacre` in `directory` and returns its exit code, which must be one of `expected`.
    fn run_nacre(&self, directory: &Directory, line: &str, expected: &[i32]) -> i32 {
        let mut command = Command::new(binary());
        command.args(line.split(' ')).current_dir(directory.path()).stdin(Stdio::null());
        command.env("NACRE_SERVER", self.node.address()).env("XDG_STATE_HOME", directory.path());
        let output = command.output().expect("run nacre");
        let code = output.status.code().filter(|code| expected.contains(code));
        code.unwrap_or_else(|| panic!("{line}: {output:?}"))
    }

    /// Runs the documented diff-and-apply pipeline in a fresh checkout. False on a conflict.
    pub(super) fn try_apply_files(&self, files: &BTreeMap<String, String>) -> bool {
        let checkout = Directory::new("checkout");
        let group = checkout.path().join("configs").join(GROUP);
        std::fs::create_dir_all(&group).expect("create the directory");
        for (id, content) in files {
            std::fs::write(group.join(id), content).expect("write a file");
        }
        let arguments = "configs -n prod --source pipeline --prune";
        self.run_nacre(&checkout, &format!("config diff {arguments}"), &[0, 1, EXIT_CONFLICT]);
        self.run_nacre(&checkout, &format!("config apply {arguments}"), &[0, EXIT_CONFLICT]) == 0
    }

    /// Commits and applies a change. On a conflict, adopts the server's content and retries once.
    fn commit_and_apply(&mut self) {
        let (id, line, deleted) =
            (self.random_shared_id(), self.unique_line("git"), self.pick_for_deletion("git"));
        for is_retry in [false, true] {
            if is_retry {
                self.repository
                    .extend(SHARED_IDS.map(|id| (id.to_owned(), self.current_content(id))));
                self.try_apply_files(&self.repository);
            }
            let mut files = self.repository.clone();
            files.get_mut(id).expect("a shared config").push_str(&format!("{line}\n"));
            files.insert(line.clone(), line.clone());
            files.retain(|name, _| Some(name) != deleted.as_ref());
            if self.try_apply_files(&files) {
                self.repository = files;
                self.edits.push((Store::Node, id, line.clone()));
                self.private.insert(line, ("git", Store::Node, true));
                self.private.extend(deleted.map(|id| (id, ("git", Store::Node, false))));
                return;
            }
        }
    }

    fn import_outdated_export(&mut self) {
        let Some((id, outdated)) = self.read_and_return_previous("import") else { return };
        let (directory, new) = (Directory::new("import"), self.unique_line("import"));
        let file = std::fs::File::create(directory.path().join("export.zip"));
        let mut zip = ZipWriter::new(file.expect("create the archive"));
        for (id, content) in [(id, &outdated), (&*new, &new)] {
            zip.start_file(format!("{GROUP}/{id}"), SimpleFileOptions::default())
                .expect("an entry");
            zip.write_all(content.as_bytes()).expect("write an entry");
        }
        zip.finish().expect("finish the archive");
        let to = self.node.address();
        let line = format!("import export.zip --namespace prod --conflict skip --to {to}");
        self.run_nacre(&directory, &line, &[0, 1]);
        self.private.insert(new, ("import", Store::Node, true));
    }

    fn publish_prompt(&mut self) {
        let version = format!("1.0.{}", self.prompt_versions.len());
        self.prompt_api("POST", "draft", &[("targetVersion", &version), ("template", &version)]);
        self.prompt_api("POST", "submit", &[("version", &version)]);
        self.prompt_versions.push(version);
    }
}
