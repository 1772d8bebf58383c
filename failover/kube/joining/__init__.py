"""What `join`, `init` and `install` read and set up in a cluster, with the credentials of its administrator."""
