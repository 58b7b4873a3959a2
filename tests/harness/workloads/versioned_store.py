"""A correct store with revisions and watches, in memory."""


class VersionedStore:
    def __init__(self):
        self.revision = 0
        self.changes = {}

    def vread(self, key):
        version, value = self.changes.get(key, [(0, None)])[-1]
        return None if value is None else [version, value]

    def vwrite(self, key, value):
        self.revision += 1
        self.changes.setdefault(key, []).append((self.revision, value))
        return self.revision

    def vcas(self, key, version, value):
        current, _ = self.vread(key) or (None, None)
        return self.vwrite(key, value) if str(current) == str(version) else None

    def vdelete(self, key):
        return self.vwrite(key, None) if self.vread(key) else None

    def watch(self, key, after):
        return [[version, value] for version, value in self.changes.get(key, ()) if version > after]
