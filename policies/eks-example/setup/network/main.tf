# Peers the three VPCs that eksctl has created. This file was never applied at AWS.
terraform {
  required_providers {
    aws = { source = "hashicorp/aws", version = "~> 6.0" }
  }
}

provider "aws" {
  region = "us-east-1"
}

locals {
  regions = { east = "us-east-1", west = "us-west-2", central = "ca-central-1" }
  pairs = {
    east-west    = ["east", "west"]
    east-central = ["east", "central"]
    west-central = ["west", "central"]
  }
  routes = flatten([
    for pair, ends in local.pairs : [
      for way in [ends, reverse(ends)] : [
        for table in data.aws_route_tables.cluster[way[0]].ids : { pair = pair, from = way[0], to = way[1], table = table }
      ]
    ]
  ])
}

data "aws_vpc" "cluster" {
  for_each = local.regions
  region   = each.value
  tags     = { "alpha.eksctl.io/cluster-name" = each.key }
}

data "aws_route_tables" "cluster" {
  for_each = local.regions
  region   = each.value
  vpc_id   = data.aws_vpc.cluster[each.key].id
}

resource "aws_vpc_peering_connection" "pair" {
  for_each    = local.pairs
  region      = local.regions[each.value[0]]
  vpc_id      = data.aws_vpc.cluster[each.value[0]].id
  peer_region = local.regions[each.value[1]]
  peer_vpc_id = data.aws_vpc.cluster[each.value[1]].id
}

resource "aws_vpc_peering_connection_accepter" "pair" {
  for_each                  = local.pairs
  region                    = local.regions[each.value[1]]
  vpc_peering_connection_id = aws_vpc_peering_connection.pair[each.key].id
  auto_accept               = true
}

resource "aws_route" "peer" {
  for_each                  = { for route in local.routes : "${route.table}-${route.to}" => route }
  region                    = local.regions[each.value.from]
  route_table_id            = each.value.table
  destination_cidr_block    = data.aws_vpc.cluster[each.value.to].cidr_block
  vpc_peering_connection_id = aws_vpc_peering_connection_accepter.pair[each.value.pair].id
}
