# The DNS records, and the role with which the controllers change them. These files were never applied at AWS.
terraform {
  required_providers {
    aws = { source = "hashicorp/aws", version = "~> 6.0" }
  }
}

provider "aws" {
  region = "us-east-1"
}

locals {
  domain  = "example.com"
  regions = { east = "us-east-1", west = "us-west-2", central = "ca-central-1" }

  # Replace these host names with those of your load balancers.
  traefik = {
    east    = "traefik-0123.elb.us-east-1.amazonaws.com"
    west    = "traefik-0123.elb.us-west-2.amazonaws.com"
    central = "traefik-0123.elb.ca-central-1.amazonaws.com"
  }
  orders = {
    east = "orders-0123.elb.us-east-1.amazonaws.com"
    west = "orders-0123.elb.us-west-2.amazonaws.com"
  }
}

data "aws_route53_zone" "public" {
  name = local.domain
}

data "aws_lb_hosted_zone_id" "nlb" {
  for_each           = local.regions
  region             = each.value
  load_balancer_type = "network"
}

resource "aws_route53_record" "orders" {
  for_each = local.orders
  zone_id  = data.aws_route53_zone.public.zone_id
  name     = "orders-${each.key}.${local.domain}"
  type     = "CNAME"
  ttl      = 60
  records  = [each.value]
}

resource "aws_iam_role" "failover" {
  name = "failover"
  assume_role_policy = jsonencode({
    Version = "2012-10-17"
    Statement = [
      { Effect = "Allow", Principal = { Service = "pods.eks.amazonaws.com" }, Action = ["sts:AssumeRole", "sts:TagSession"] },
    ]
  })
}

resource "aws_iam_role_policy" "route53" {
  role = aws_iam_role.failover.id
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [
      {
        Effect = "Allow"
        Action = [
          "route53:ListResourceRecordSets",
          "route53:ListResourceRecordSetProtections",
          "route53:ChangeResourceRecordSets",
          "route53:GetHostedZone",
          "route53:GetHostedZoneLimit",
        ]
        Resource = data.aws_route53_zone.public.arn
      },
      { Effect = "Allow", Action = "route53:GetChange", Resource = "arn:aws:route53:::change/*" },
      { Effect = "Allow", Action = ["route53:ListHealthChecks", "route53:CreateHealthCheck"], Resource = "*" },
    ]
  })
}

resource "aws_eks_pod_identity_association" "failover" {
  for_each        = local.regions
  region          = each.value
  cluster_name    = each.key
  namespace       = "failover"
  service_account = "failover-pods"
  role_arn        = aws_iam_role.failover.arn
}

output "hosted_zone" {
  value = data.aws_route53_zone.public.zone_id
}

output "name_servers" {
  value = data.aws_route53_zone.public.name_servers
}
