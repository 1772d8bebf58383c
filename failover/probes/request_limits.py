"""The size limits and the User-Agent of every HTTP request that a vantage sends."""

BODY_MAX = 64 * 1024
HEADER_MAX = 16 * 1024
TOO_MANY_INTERIM = "the server sends over 64 KiB of interim responses, and no final one"
USER_AGENT = "failover-probe/1"
