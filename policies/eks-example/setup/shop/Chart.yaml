apiVersion: v2
name: shop
description: The application and the database of docs/example.md
version: 1.0.0
