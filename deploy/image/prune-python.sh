#!/usr/bin/env bash
# Reduces a conda environment to the interpreter, its standard library and what they link: prune-python.sh FOLDER
# The licences stay, and so does conda-meta, which vulnerability scanners read.
set -euo pipefail
cd "$1"

find bin -mindepth 1 \( ! -name 'python3*' -o -name '*-config' \) -delete
rm -rf etc include ./*-conda-linux-gnu share/{info,man,tabset,terminfo,zoneinfo} conda-meta/{history,pip-*,tk-*,ld_impl_*,tzdata-*}
find lib -mindepth 1 -maxdepth 1 \( ! -name 'python3*' ! -name 'lib*.so*' -o -name 'libtcl*' -o -name 'libtk*' \) -exec rm -r {} +
rm -rf lib/python3*/{ensurepip,idlelib,test,tkinter,turtledemo,site-packages/*,lib-dynload/_t{est,kinter}*}
find lib -name __pycache__ -prune -exec rm -r {} +
strip bin/python3 lib/python3*/lib-dynload/*.so # their debugging symbols are a fifth of the image

# Python trusts what Debian's `update-ca-certificates` collects, and what users mount there.
rm -r ssl/{cacert.pem,cert.pem,certs} conda-meta/ca-certificates-*
ln -s /etc/ssl/certs/ca-certificates.crt ssl/cert.pem
ln -s /etc/ssl/certs ssl/certs
chmod -R go-w,a+rX .
