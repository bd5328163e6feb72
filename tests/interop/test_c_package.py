"""The installed libheadroom: its example builds outside the checkout, by pkg-config and by CMake, and runs."""
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "system" / "region"))
import cluster
import initialized

BUILD = os.path.abspath(sys.argv.pop(1))
README = pathlib.Path(__file__).resolve().parents[2] / "clients" / "c" / "README.md"
STRICT = ["-Wall", "-Wextra", "-Wpedantic", "-Werror"]
LIMITS = "limits: [{name: daily, key: api_key, rate: 2/d}, {name: jobs, key: api_key, slots: 1}]"
CXX_PROGRAM = """#include <headroom.h>
int main() {
    headroom_options options{};
    options.size = sizeof(options);
    options.nodes = "no port";
    headroom *client;
    headroom_status status = headroom_open(&options, &client);
    headroom_close(client);
    return status == HEADROOM_INVALID_ARGUMENT ? 0 : 1;
}
"""


class Package(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.prefix = cls.folder / "moved"
        subprocess.run(["cmake", "--install", BUILD, "--component", "libheadroom", "--prefix", cls.folder / "first"],
                       check=True, stdout=subprocess.DEVNULL)
        (cls.folder / "first").rename(cls.prefix)
        cls.library = next(cls.prefix.rglob("libheadroom.so"))
        cls.example = next(cls.prefix.rglob("example.c"))
        omit = "auth", "tls.rpc"  # example.c has no TLS
        region = cls.enterClassContext(cluster.Cluster(BUILD, str(cls.folder), LIMITS, 1, omit=omit))
        region.nodes[0].write(join=[])
        cls.node = region.start().nodes[0]

    def run_program(self, *command, status=0):
        environment = {**os.environ, "PKG_CONFIG_PATH": str(self.library.parent / "pkgconfig"),
                       "LD_LIBRARY_PATH": str(self.library.parent)}
        result = subprocess.run(command, cwd=self.folder, env=environment, capture_output=True, text=True, check=False)
        self.assertEqual(result.returncode, status, result.stdout + result.stderr)
        return result.stdout

    def flags(self):
        return self.run_program("pkg-config", "--cflags", "--libs", "headroom").split()

    def assert_limits(self, program, key):
        command = [program, self.node.address, key]
        self.assertEqual(self.run_program(*command), "allowed\ndaily: 1 of 2 left\njobs: 0 of 1 left\n")
        self.run_program(*command)  # the slot was released
        self.assertIn("denied, retry after", self.run_program(*command, status=1))

    def test_pkg_config(self):
        self.run_program("cc", "-std=c99", *STRICT, self.example, *self.flags(), "-o", "example")
        self.assert_limits("./example", "k1")

    def test_the_readme(self):
        code = re.search(r"```c\n(.*?)```", README.read_text(), re.DOTALL)[1]
        self.enterContext(initialized.running(BUILD, LIMITS, self.folder))
        (self.folder / "app.c").write_text(code)
        self.run_program("cc", *STRICT, "app.c", *self.flags())
        self.assertEqual(self.run_program("./a.out"), "allowed\n")
        self.assertRegex(self.run_program("./a.out"), r"^retry after \d+ ms")

    def test_find_package(self):
        self.run_program("cmake", "-G", "Ninja", "-S", self.example.parent, "-B", "built",
                         f"-DCMAKE_PREFIX_PATH={self.prefix}")
        self.run_program("cmake", "--build", "built")
        self.assert_limits("built/example", "k2")

    def test_cxx(self):
        (self.folder / "program.cc").write_text(CXX_PROGRAM)
        self.run_program("c++", "-std=c++11", *STRICT, "program.cc", *self.flags(), "-o", "program")
        self.run_program("./program")

    def test_exactly_the_headers_functions_are_exported(self):
        header = next(self.prefix.rglob("headroom.h")).read_text()
        symbols = self.run_program("nm", "-D", "--defined-only", "--format=just-symbols", self.library)
        self.assertEqual(set(symbols.split()), set(re.findall(r"\b(headroom_\w+)\(", header)))
        self.assertIn("[libheadroom.so.0]", self.run_program("readelf", "-d", self.library))

    def test_the_library_has_no_global_variables(self):
        symbols = self.run_program("nm", "--format=sysv", f"{BUILD}/clients/c/libhr_libheadroom.a")
        self.assertIn("headroom_open", symbols)
        self.assertEqual(re.findall(r".*\|\.t?(?:data|bss)$", symbols, re.MULTILINE), [])


if __name__ == "__main__":
    missing = [tool for tool in ("pkg-config", "c++") if shutil.which(tool) is None]
    if missing:
        print("skipped: not installed:", *missing)
        sys.exit(77)
    if re.search(r"^HEADROOM_SANITIZE:\w+=.", pathlib.Path(BUILD, "CMakeCache.txt").read_text(), re.MULTILINE):
        print("skipped: a library with sanitizers is not one to install")
        sys.exit(77)
    unittest.main()
