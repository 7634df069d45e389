"""Blocks with the counting rules of an early feature level."""

# A process with these variables flushes with the counting rules V1, as 0.2.0 did.
OLD_RULES = {"FAILPOINTS": "flush::old_rules=return"}
