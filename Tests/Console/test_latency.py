"""The console's plots of latency."""
from members import Case, encoded
from waiting import until


class Latency(Case):
    def test_read_only_transaction_is_a_read(self) -> None:
        [member] = self.start(1)

        def plotted_after_read() -> set[str]:
            member.json("/v3/kv/txn", {"success": [{"request_range": {"key": encoded("key")}}]})
            plots = member.api("history")
            return {name for name in ("readP50", "writeP50")
                    if any(row[plots["columns"].index(name)] for row in plots["rows"])}

        self.assertEqual(until(plotted_after_read), {"readP50"})
