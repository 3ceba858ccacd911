"""Plans without any accident, and with a strict ledger."""
