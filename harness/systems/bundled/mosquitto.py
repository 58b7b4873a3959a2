"""Mosquitto: an MQTT broker in C, accessed through paho.

A register is a retained message; a write waits for its acknowledgement.
"""

import threading
from typing import Any, ClassVar

lazy from paho.mqtt.client import Client as Paho
lazy from paho.mqtt.enums import CallbackAPIVersion

from harness.systems.system import Cluster, Node, System

PORT = 1883
PATIENCE_S = 3.0


class Mosquitto(System):
    name = "mosquitto"
    about = "MQTT broker in C, retained messages of quality 1"
    isolated = True
    missing = "apt install mosquitto"
    packages = ("paho",)
    nodes = 1
    version_command = ("mosquitto", "-h")
    settings: ClassVar[dict[str, tuple[str, ...]]] = {"persistence": ("no", "yes")}

    def command(self, node: Node, cluster: Cluster) -> list[str]:
        return ["mosquitto", "-c", str(node.folder / "mosquitto.conf")]

    def files(self, node: Node, cluster: Cluster) -> dict[str, str]:
        config = [f"listener {PORT} {node.address}", "allow_anonymous true", "log_dest stderr", "user root"]
        if self.setting("persistence") == "yes":
            config += ["persistence true", "persistence_location ./"]
        return {"mosquitto.conf": "\n".join(config) + "\n"}

    def connect(self, node: Node, cluster: Cluster) -> Client:
        return Client(node.address)


class Client:
    def __init__(self, address: str) -> None:
        self._paho = Paho(CallbackAPIVersion.VERSION2, reconnect_on_failure=False)
        self._ended = threading.Event()
        self._found: str | None = None
        self._paho.on_message = self._on_message
        self._paho.on_unsubscribe = lambda *_: self._ended.set()
        self._paho.connect(address, PORT)
        self._paho.loop_start()

    def close(self) -> None:
        self._paho.disconnect()
        self._paho.loop_stop()

    def write(self, key: str, value: str) -> None:
        published = self._paho.publish(key, value, qos=1, retain=True)
        published.wait_for_publish(PATIENCE_S)
        if not published.is_published():
            raise TimeoutError("the broker did not confirm it")

    def read(self, key: str) -> str | None:
        """The broker sends the retained message after the subscription.

        It does so before it acknowledges the unsubscription.
        """
        self._found = None
        self._ended.clear()
        self._paho.subscribe(key, qos=0)
        self._paho.unsubscribe(key)
        if not self._ended.wait(PATIENCE_S):
            raise TimeoutError("the broker did not answer")
        return self._found

    def _on_message(self, client: Any, data: Any, message: Any) -> None:
        if message.retain:
            self._found = message.payload.decode()
