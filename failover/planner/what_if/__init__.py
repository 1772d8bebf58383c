"""Works out what the loss of each region or cluster would mean, for `failover survivability`. It makes no plan that could run."""
