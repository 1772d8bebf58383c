"""Lists and watches a cluster's objects, and assembles its inventory. Nothing here changes a cluster."""
