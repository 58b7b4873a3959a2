"""memcached: a cache in C, one server. It keeps everything in memory and promises no durability."""

from harness.systems.bundled.tcp_client import TcpClient
from harness.systems.system import Cluster, Node, System

PORT = 11211


class Memcached(System):
    name = "memcached"
    about = "cache in C, one server, in memory only"
    isolated = True
    missing = "apt install memcached"
    nodes = 1
    version_command = ("memcached", "--version")

    def command(self, node: Node, cluster: Cluster) -> list[str]:
        return ["memcached", "-l", node.address, "-p", str(PORT), "-U", "0", "-u", "root"]

    def connect(self, node: Node, cluster: Cluster) -> Client:
        return Client(node.address)


class Client(TcpClient):
    def __init__(self, address: str) -> None:
        super().__init__(address, PORT)

    def read(self, key: str) -> str | None:
        value, _ = self._get(key)
        return value

    def write(self, key: str, value: str) -> None:
        self._put(f"set {key} 0 0", value, "STORED")

    def cas(self, key: str, expected: str | None, new: str) -> tuple[bool, str | None]:
        while True:
            found, version = self._get(key)
            if found != expected:
                return False, found
            line = f"add {key} 0 0" if expected is None else f"cas {key} 0 0"
            if self._put(line, new, "STORED NOT_STORED EXISTS NOT_FOUND", version) == "STORED":
                return True, None

    def _get(self, key: str) -> tuple[str | None, str]:
        """Return the value and its version. The reply is ``VALUE key flags length version``, the data, and ``END``."""
        self._socket.sendall(f"gets {key}\r\n".encode())
        words = self._read_line().split()
        if words == ["END"]:
            return None, ""
        _, _key, _flags, length, version = words
        value = self._read_payload(int(length)).decode()
        self._read_line()
        return value, version

    def _put(self, line: str, value: str, wanted: str, version: str = "") -> str:
        self._socket.sendall(f"{line} {len(value.encode())} {version}".rstrip().encode() + f"\r\n{value}\r\n".encode())
        answer = self._read_line()
        if answer not in wanted.split():
            raise OSError(answer)
        return answer
