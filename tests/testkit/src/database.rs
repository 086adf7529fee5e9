//! A temporary database server that a test can start, kill and restart. Tests read and write rows
//! with the database's command-line client, as another Nacos server would.

use crate::server::{binary, free_port};
use crate::tool::run_ok;
use crate::wait::{POLL_INTERVAL, WAIT, until};
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::{MetadataExt, chown};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Output, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};

/// The user ID that the database runs under when tests run as root, since it refuses root.
const NOBODY: u32 = 65_534;

/// A second address of each database server, which its certificate does not cover.
pub const OTHER_ADDRESS: &str = "127.0.0.2";

/// Debian's directory for PostgreSQL programs, with one subdirectory per version.
const POSTGRESQL_DIR: &str = "/usr/lib/postgresql";

/// Environment variable that names a directory with MySQL programs to use instead of MariaDB.
const MYSQL_DIR_VARIABLE: &str = "NACRE_MYSQL";

/// MySQL options that disable the X Protocol (its fixed port would collide), durable writes
/// (initialization is write-heavy) and certificate generation (tests supply their own).
const MYSQL_OPTIONS: [&str; 5] = [
    "--auto-generate-certs=OFF",
    "--loose-mysqlx=OFF",
    "--skip-log-bin",
    "--innodb-flush-method=nosync",
    "--innodb-doublewrite=OFF",
];

fn is_mysql() -> bool {
    std::env::var_os(MYSQL_DIR_VARIABLE).is_some()
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    MariaDb,
    PostgreSql,
}

/// A MariaDB, MySQL or PostgreSQL process; killed when dropped.
pub struct DatabaseServer {
    kind: Kind,
    home: PathBuf,
    port: u16,
    child: Option<Child>,
    extra_args: Vec<String>,
}

impl DatabaseServer {
    /// Starts a server with an empty database `nacos`. If the server is not installed, reports a
    /// skip (a failure in CI) and returns `None`.
    pub fn start(kind: Kind) -> Option<Self> {
        let needed: &[&str] = match kind {
            Kind::MariaDb if is_mysql() => &["mysqld", "mysql"],
            Kind::MariaDb => &["mariadbd", "mariadb-install-db", "mariadb"],
            Kind::PostgreSql => &["postgres", "initdb", "psql"],
        };
        if let Some(missing) = needed.iter().find(|name| find_program(name).is_none()) {
            crate::skip::skipped(&format!("no {missing}"));
            return None;
        }
        static NEXT_ID: AtomicU32 = AtomicU32::new(0);
        let number = NEXT_ID.fetch_add(1, Ordering::Relaxed);
        // Use the system's temporary directory, which the non-root database user can access.
        let name = format!("nacre-database-{}-{number}", std::process::id());
        let home = std::env::temp_dir().join(name);
        fs::create_dir(&home).expect("make the server's directory");
        if is_root() {
            chown(&home, Some(NOBODY), Some(NOBODY)).expect("give it to the server");
        }
        let mut engine =
            Self { kind, home, port: free_port(), child: None, extra_args: Vec::new() };
        engine.init_data_dir();
        engine.start_again();
        engine.create_database();
        Some(engine)
    }

    fn init_data_dir(&self) {
        let data = self.home.join("data").display().to_string();
        let output = match self.kind {
            Kind::MariaDb if is_mysql() => {
                let data = format!("--datadir={data}");
                let first = ["--no-defaults", "--initialize-insecure", &data];
                self.run_program("mysqld", &[&first[..], &MYSQL_OPTIONS].concat())
            }
            Kind::MariaDb => self.run_program(
                "mariadb-install-db",
                &[
                    "--no-defaults",
                    &format!("--datadir={data}"),
                    // Use a private tmpdir: a starting server deletes other servers' files there.
                    &format!("--tmpdir={}", self.home.display()),
                    "--auth-root-authentication-method=normal",
                    "--skip-test-db",
                ],
            ),
            Kind::PostgreSql => self.run_program(
                "initdb",
                &[
                    "-D",
                    &data,
                    "-U",
                    "postgres",
                    "-E",
                    "UTF8",
                    "--locale=C",
                    "--auth-host=md5",
                    "-N",
                ],
            ),
        };
        assert!(output.status.success(), "{output:?}");
        if self.kind == Kind::PostgreSql {
            let rules = fs::File::options().append(true).open(self.home.join("data/pg_hba.conf"));
            let mut rules = rules.expect("open pg_hba.conf");
            writeln!(rules, "host all all {OTHER_ADDRESS}/32 md5").expect("add a rule");
        }
    }

    /// Starts the server on its existing data directory and port, and waits until it responds.
    pub fn start_again(&mut self) {
        let (data, port) = (self.home.join("data").display().to_string(), self.port.to_string());
        let home = self.home.display().to_string();
        let (program, arguments) = match self.kind {
            Kind::MariaDb => (
                if is_mysql() { "mysqld" } else { "mariadbd" },
                vec![
                    "--no-defaults".to_owned(),
                    format!("--datadir={data}"),
                    format!("--socket={home}/socket"),
                    format!("--tmpdir={home}"),
                    format!("--port={port}"),
                    format!("--bind-address=127.0.0.1,{OTHER_ADDRESS}"),
                    "--innodb-buffer-pool-size=16M".to_owned(),
                    // Commits survive a process crash, but not a host crash.
                    "--innodb-flush-log-at-trx-commit=2".to_owned(),
                ],
            ),
            Kind::PostgreSql => {
                let addresses = format!("listen_addresses=127.0.0.1,{OTHER_ADDRESS}");
                let set = [&*addresses, "fsync=off"];
                let socket = format!("unix_socket_directories={home}");
                let mut arguments = vec!["-D".to_owned(), data, "-p".to_owned(), port];
                for setting in set.into_iter().chain([&*socket]) {
                    arguments.extend(["-c".to_owned(), setting.to_owned()]);
                }
                ("postgres", arguments)
            }
        };
        let kind_options: &[&str] =
            if self.kind == Kind::MariaDb && is_mysql() { &MYSQL_OPTIONS } else { &[] };
        until("the database responds", || {
            let has_exited = |child: &mut Child| child.try_wait().expect("poll it").is_some();
            // PostgreSQL fails to start while processes of the killed server remain.
            if self.child.as_mut().is_none_or(has_exited) {
                let path = self.home.join("log");
                let log = fs::File::options().create(true).append(true).open(path);
                let log = log.expect("open its log");
                let mut command = self.command(program);
                command
                    .args(&arguments)
                    .args(kind_options)
                    .args(&self.extra_args)
                    .stdin(Stdio::null());
                command.stdout(log.try_clone().expect("share the log")).stderr(log);
                self.child = Some(command.spawn().expect("start the database"));
            }
            self.try_admin_sql("SELECT 1").is_ok()
        });
    }

    /// Restarts the server with a certificate for 127.0.0.1. Returns the path of the CA file.
    pub fn enable_tls(&mut self) -> String {
        let dir = self.home.join("certificates");
        run_ok(Command::new(binary()).arg("tls").arg(&dir));
        if is_root() {
            // The key must be owned by the user that reads it.
            for file in [&dir, &dir.join("server.pem"), &dir.join("server-key.pem")] {
                chown(file, Some(NOBODY), Some(NOBODY)).expect("give it to the server");
            }
        }
        let path = |name: &str| dir.join(name).display().to_string();
        let (certificate, key) = (path("server.pem"), path("server-key.pem"));
        self.extra_args = match self.kind {
            Kind::MariaDb => vec![format!("--ssl-cert={certificate}"), format!("--ssl-key={key}")],
            Kind::PostgreSql => {
                let files = [format!("ssl_cert_file={certificate}"), format!("ssl_key_file={key}")];
                let set = ["ssl=on".to_owned()].into_iter().chain(files);
                set.flat_map(|setting| ["-c".to_owned(), setting]).collect()
            }
        };
        self.kill();
        self.start_again();
        path("authority.pem")
    }

    fn create_database(&self) {
        let statements: &[&str] = match self.kind {
            Kind::MariaDb => &[
                "CREATE DATABASE nacos",
                "CREATE USER 'nacos'@'%' IDENTIFIED BY 'secret'",
                "GRANT ALL ON nacos.* TO 'nacos'@'%'",
            ],
            Kind::PostgreSql => {
                &["CREATE USER nacos PASSWORD 'secret'", "CREATE DATABASE nacos OWNER nacos"]
            }
        };
        for statement in statements {
            self.try_admin_sql(statement).expect("make the database");
        }
    }

    pub fn create_tables(&self) {
        self.run_schema_file("");
    }

    /// Runs a schema file shipped for this kind of database; `""` selects the full schema.
    pub fn run_schema_file(&self, version: &str) {
        let dir = crate::paths::repository().join("src/sql/schema");
        let file = dir.join(format!("{}{version}.sql", self.platform()));
        self.sql(&fs::read_to_string(file).expect("read the schema"));
    }

    pub fn kill(&mut self) {
        let Some(mut child) = self.child.take() else { return };
        child.kill().expect("kill the database");
        child.wait().expect("reap the database");
    }

    /// Runs statements on the `nacos` database. Returns the rows, with tab-separated columns.
    pub fn sql(&self, statements: &str) -> Vec<String> {
        self.run_statements("nacos", statements)
            .unwrap_or_else(|error| panic!("{statements}: {error}"))
    }

    pub fn try_admin_sql(&self, statements: &str) -> Result<Vec<String>, String> {
        self.run_statements("", statements)
    }

    /// Runs statements in a session that stays open, with its locks, until the result is dropped.
    pub fn open_session(&self, statements: &str) -> OpenSession {
        let mut session =
            OpenSession(self.client_command("nacos").spawn().expect("run the command line"));
        let input = session.0.stdin.as_mut().expect("its input");
        writeln!(input, "{statements}; SELECT 'held';").expect("send the statements");
        let output = BufReader::new(session.0.stdout.as_mut().expect("its output"));
        assert!(output.lines().map_while(Result::ok).any(|line| line == "held"), "{statements}");
        session
    }

    /// Dumps all tables as SQL statements that [`Self::sql`] can restore.
    pub fn dump(&self) -> String {
        let (home, port) = (self.home.display().to_string(), self.port.to_string());
        let output = match self.kind {
            Kind::MariaDb => {
                let socket = format!("--socket={home}/socket");
                let arguments = ["--no-defaults", &socket, "-uroot", "--skip-comments", "nacos"];
                self.run_program(if is_mysql() { "mysqldump" } else { "mariadb-dump" }, &arguments)
            }
            Kind::PostgreSql => self.run_program(
                "pg_dump",
                &["-h", &home, "-p", &port, "-U", "nacos", "-c", "--if-exists"],
            ),
        };
        assert!(output.status.success(), "{output:?}");
        // Omit pg_dump's `\restrict` lines, which contain a random key.
        let is_stable =
            |line: &&str| !line.starts_with("\\restrict") && !line.starts_with("\\unrestrict");
        String::from_utf8_lossy(&output.stdout).split_inclusive('\n').filter(is_stable).collect()
    }

    fn client_command(&self, database: &str) -> Command {
        let home = self.home.display().to_string();
        let socket = format!("--socket={home}/socket");
        let port = self.port.to_string();
        let (program, arguments) = match self.kind {
            Kind::MariaDb => {
                let fixed = [
                    "--no-defaults",
                    &socket,
                    "-uroot",
                    "-N",
                    "-B",
                    "--unbuffered",
                    "--default-character-set=utf8mb4",
                ];
                (
                    if is_mysql() { "mysql" } else { "mariadb" },
                    [&fixed[..], if database.is_empty() { &[] } else { &["nacos"] }].concat(),
                )
            }
            Kind::PostgreSql => {
                let user = if database.is_empty() { "postgres" } else { "nacos" };
                let fixed = ["-X", "-q", "-A", "-t", "-F", "\t", "-v", "ON_ERROR_STOP=1"];
                let connection = ["-h", &home, "-p", &port, "-U", user, user];
                ("psql", [&fixed[..], &connection].concat())
            }
        };
        let mut command = self.command(program);
        command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    fn run_statements(&self, database: &str, statements: &str) -> Result<Vec<String>, String> {
        let mut child = self.client_command(database).spawn().expect("run the command line");
        let mut input = child.stdin.take().expect("its input");
        // The client may exit before reading all input.
        let _ = input.write_all(statements.as_bytes());
        drop(input);
        let output = child.wait_with_output().expect("its output");
        if !output.status.success() {
            return Err(String::from_utf8_lossy(&output.stderr).into_owned());
        }
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        Ok(text.lines().map(str::to_owned).collect())
    }

    fn platform(&self) -> &'static str {
        match self.kind {
            Kind::MariaDb => "mysql",
            Kind::PostgreSql => "postgresql",
        }
    }

    /// The `db.url.0` setting, with these URL parameters.
    pub fn url(&self, parameters: &str) -> String {
        let base_url = format!("{}://127.0.0.1:{}/nacos", self.platform(), self.port);
        format!("db.url.0=jdbc:{base_url}?{parameters}")
    }

    /// The `socketTimeout` URL parameter, in the driver's unit.
    pub fn socket_timeout_param(&self, seconds: u32) -> String {
        format!(
            "socketTimeout={}",
            if self.kind == Kind::MariaDb { seconds * 1_000 } else { seconds }
        )
    }

    pub fn settings(&self) -> Vec<String> {
        let settings = [
            format!("spring.sql.init.platform={}", self.platform()),
            self.url("connectTimeout=1000"),
            "db.user.0=nacos".to_owned(),
            "db.password.0=secret".to_owned(),
        ];
        settings.into_iter().flat_map(|setting| ["-D".to_owned(), setting]).collect()
    }

    pub fn kind(&self) -> Kind {
        self.kind
    }

    pub fn port(&self) -> u16 {
        self.port
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(find_program(program).expect("an installed program"));
        command.current_dir(&self.home).env("HOME", &self.home);
        if is_root() {
            command.uid(NOBODY).gid(NOBODY);
        }
        command
    }

    fn run_program(&self, program: &str, arguments: &[&str]) -> Output {
        self.command(program).args(arguments).output().expect("run a command of the database")
    }
}

/// A database session with an open transaction, which is rolled back on drop.
pub struct OpenSession(Child);

impl Drop for OpenSession {
    fn drop(&mut self) {
        // `wait` closes the client's stdin first, which makes it exit.
        let _ = self.0.wait();
    }
}

impl Drop for DatabaseServer {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let log = fs::read_to_string(self.home.join("log")).unwrap_or_default();
            let skip = log.lines().count().saturating_sub(20);
            let tail: Vec<&str> = log.lines().skip(skip).collect();
            eprintln!("--- database log ---\n{}", tail.join("\n"));
        }
        if let Some(child) = &mut self.child {
            // SIGQUIT makes PostgreSQL stop its child processes too.
            let pid = child.id().to_string();
            let _ = Command::new("kill").args(["-QUIT", &pid]).status();
            let deadline = std::time::Instant::now() + WAIT;
            while matches!(child.try_wait(), Ok(None)) && std::time::Instant::now() < deadline {
                if self.kind == Kind::MariaDb {
                    let _ = child.kill();
                }
                std::thread::sleep(POLL_INTERVAL);
            }
            let _ = child.kill();
            let _ = child.wait();
        }
        let _ = fs::remove_dir_all(&self.home);
    }
}

fn is_root() -> bool {
    fs::metadata("/proc/self").is_ok_and(|metadata| metadata.uid() == 0)
}

fn find_program(program: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let mut dirs: Vec<PathBuf> =
        std::env::var_os(MYSQL_DIR_VARIABLE).into_iter().map(Into::into).collect();
    dirs.extend(std::env::split_paths(&path));
    dirs.extend(["/usr/sbin", "/usr/bin"].map(PathBuf::from));
    let versions = fs::read_dir(POSTGRESQL_DIR).into_iter().flatten().flatten();
    dirs.extend(versions.map(|version| version.path().join("bin")));
    dirs.into_iter().map(|dir| dir.join(program)).find(|path| path.is_file())
}
