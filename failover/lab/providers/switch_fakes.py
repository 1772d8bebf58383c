"""Maps provider names to the lab's fakes of global load balancers and routing controls. The code calls these services "switches"."""

from failover.lab.providers.arc import ArcFake
from failover.lab.providers.cloudflare_lb import CloudflareLBFake
from failover.lab.providers.global_accelerator import GlobalAcceleratorFake
from failover.lab.providers.switches import SwitchFake
from failover.lab.providers.traffic_manager import TrafficManagerFake

SWITCH_FAKES: dict[str, type[SwitchFake]] = {
    "cloudflare-lb": CloudflareLBFake,
    "traffic-manager": TrafficManagerFake,
    "arc": ArcFake,
    "global-accelerator": GlobalAcceleratorFake,
}
