"""Waiting for conditions, for the tests in Console and Installation."""
import time

PATIENCE_SECONDS = 180


def eventually(function, *arguments):
    """Repeats a call until it raises neither an AssertionError nor an OSError, and returns its result."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while True:
        try:
            return function(*arguments)
        except (AssertionError, OSError):
            if time.monotonic() > deadline:
                raise
            time.sleep(0.1)


def until(condition):
    """Like `eventually`, but the result must be true."""
    def check():
        result = condition()
        assert result, "the condition did not come true"
        return result

    return eventually(check)
