"""The lab's database: a fake in its own process, which a fake CloudNativePG operator exposes in each region."""
