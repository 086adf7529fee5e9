"""A server whose CPU time and memory the scripts beside this file measure."""

import os, shutil, subprocess, sys, tempfile, time, urllib.request


def binary(variable, name, package):
    """The path in an environment variable, or else that of the `dist` build. Exits if it is missing."""
    path = os.environ.get(variable, f"target/dist/{name}")
    if not shutil.which(path):
        sys.exit(f"{path} is missing: run `cargo build --profile dist -p {package}`, or set {variable}")
    return path


BIN = binary("NACRE_BIN", "nacre", "nacre")
PORT = int(os.environ.get("PORT", "18848"))


class Server:
    """Runs on one core until the end of a `with`."""

    def __init__(self, folder, settings=(), port=PORT, core=0):
        self.port = port
        data = tempfile.mkdtemp(dir=folder)
        command = [BIN, "--host", "127.0.0.1", "--port", str(port), "--data", data, "--cores", str(core)]
        for setting in ["nacos.deployment.type=server", *settings]:
            command += ["-D", setting]
        self.process = subprocess.Popen(command, stderr=subprocess.DEVNULL)
        while True:
            try:
                self.http("/nacos/v3/console/health/readiness", "GET")
                return
            except OSError:
                if self.process.poll() is not None:
                    sys.exit("the server has ended")
                time.sleep(0.01)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def http(self, path, method):
        request = urllib.request.Request(f"http://127.0.0.1:{self.port}{path}", method=method)
        urllib.request.urlopen(request).close()

    def register(self, service, instances):
        for last in range(1, instances + 1):
            self.http(f"/nacos/v1/ns/instance?serviceName={service}&ip=127.0.0.{last}&port=80", "POST")

    def cpu_us(self):
        with open(f"/proc/{self.process.pid}/stat") as stat:
            parts = stat.read().rsplit(")", 1)[1].split()
        return (int(parts[11]) + int(parts[12])) * 1_000_000 / os.sysconf("SC_CLK_TCK")

    def memory(self):
        with open(f"/proc/{self.process.pid}/statm") as statm:
            return int(statm.read().split()[1]) * os.sysconf("SC_PAGE_SIZE")
