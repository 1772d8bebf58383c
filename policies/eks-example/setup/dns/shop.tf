# setup/dns/shop.tf
resource "aws_route53_record" "shop" {
  for_each       = local.traefik
  zone_id        = data.aws_route53_zone.public.zone_id
  name           = "shop.${local.domain}"
  type           = "A"
  set_identifier = each.key
  weighted_routing_policy { weight = 100 }
  alias {
    name                   = each.value
    zone_id                = data.aws_lb_hosted_zone_id.nlb[each.key].id
    evaluate_target_health = true
  }
  lifecycle { ignore_changes = [weighted_routing_policy] }
}
