"""Values that every other package uses: ids, observations, verdicts, plans, journal, record sets, errors and ports.

Only frozen values and Protocols, standard library and msgspec only: no I/O, clock, random numbers, threads or event loop.
"""
