"""Clusters join and leave the fleet. These commands use the person's own kubeconfig, never the controller's."""
