"""The storm on Celery and Dramatiq, which run in processes of their own."""
