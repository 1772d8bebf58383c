"""Plans deploys, and the Kubernetes objects of other runs: what a cluster lacks, the steps that create it, and where CronJobs run."""
