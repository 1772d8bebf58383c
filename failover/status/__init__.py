"""Defines the status document, and derives conditions from it: findings such as "region us-east-1 is down".

The code is pure and takes the time as an argument. The headline, exit code, metrics and pages all come from
`conditions.conditions_of`.
"""
