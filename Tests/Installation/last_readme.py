"""The README's first command. It needs the lock of the debug build, so it runs when all builds have finished."""
from support import ROOT, Case, blocks, run


class Readme(Case):
    def test_make_run(self):
        [make] = blocks("README.md", "Try it")
        first = make.splitlines()[0].split("#")[0].strip()
        self.start(f"ETCD_DATA_DIR={self.folder}/data {first}", ready="Try in another terminal", cwd=ROOT)
        self.assertEqual(run("martletctl put /hello world; martletctl get /hello").split(), ["OK", "/hello", "world"])
