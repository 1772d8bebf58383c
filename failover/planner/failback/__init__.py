"""Plans failbacks, which return replicas and traffic to the clusters that earlier evacuations or drains moved them from."""
